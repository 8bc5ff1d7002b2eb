# Protects the data of an instance that was absent during a promotion.
#
# Problem: when the instance returns, Patroni rewinds it to follow the new primary, which discards any commits that only
# this instance has.
# Rule: the instance is "quarantined" by revoking its etcd role. A script on its host later checks its WAL, moves its
# data aside if it may have such commits, and grants the role again.
# Reason: Patroni does not start Postgres until it can read etcd, so the data stays untouched however the host comes
# back.

# Quarantines an instance: revokes its etcd role, so that Patroni cannot start it. `record` says where the primary's WAL
# ends, as {timeline, position, history}, and is saved in etcd. Before the quarantined instance may rejoin, its WAL is
# checked for commits beyond that point.
quarantine_instance() {
  local instance="$1" record="$2"
  local id roles
  id=$(jq -r .id <<<"${instance}")
  record=$(jq -c --argjson instance "${instance}" '.created_at = $instance.created_at' <<<"${record}")
  roles=$(get_etcd_roles "instance-${id}")
  # An instance without its etcd role is already quarantined. Keep the WAL position that was saved back then: it is
  # lower, so the search for commits that only this instance has will start earlier.
  if ! is_listed "instance-${id}" "${roles}"; then return 0; fi
  # Change: etcdctl put plan-recovery/quarantine/<instance> ...
  run etcdctl_timed put "plan-recovery/quarantine/${id}" "${record}"
  # Change: etcdctl user revoke-role instance-<instance> ... (one on a lost host: it cannot start until its WAL is checked)
  run etcdctl_timed user revoke-role "instance-${id}" "instance-${id}"
}

# Prints the roles of an etcd user, or nothing if the user does not exist. etcdctl fails in the same way for a missing
# user and for an etcd that does not answer, so the list of users is read to tell the two apart.
get_etcd_roles() {
  local user="$1"
  local entry users
  if ! entry=$(etcdctl_timed user get -w json "${user}" 2>/dev/null); then
    users=$(read_etcd user list)
    if ! is_listed "${user}" "${users}"; then return 0; fi
    entry=$(read_etcd user get -w json "${user}")
  fi
  jq -r '.roles[]?' <<<"${entry}"
}

# Quarantines the replicas on lost hosts, for a node whose primary has survived. This is a precaution: a network
# partition may have cut this host off before the other servers failed. One of those replicas may then have been
# promoted, and the restored etcd data would not show it.
quarantine_lost_replicas() {
  local node="$1" lost_hosts="$2"
  local record instances instance
  record=$(jq -c '{timeline}' <<<"${node}")
  instances=$(jq -c --arg hosts "${lost_hosts}" \
    '.instances[] | select(IN(.host; $hosts / "," | .[])) | {id, created_at}' <<<"${node}")
  for instance in ${instances}; do quarantine_instance "${instance}" "${record}"; done
}

# Ends the quarantines that quarantine_lost_replicas has made in a node, which is now held. No instance of a held node
# is rewound. A replica that took over elsewhere must be compared with the others, but its quarantine would set it aside.
lift_precautionary_quarantines() {
  local node="$1"
  local instances instance
  instances=$(jq -r '.instances[]
    | select(.quarantine | . and .position == null and (.is_diverged | not)).id' <<<"${node}")
  for instance in ${instances}; do end_quarantine "${instance}"; done
}

# Gives an instance its etcd role back, so that its Patroni can start.
end_quarantine() {
  local instance="$1"
  # Change: etcdctl user grant-role instance-<instance> ...
  run etcdctl_timed user grant-role "instance-${instance}" "instance-${instance}"
  # Change: etcdctl del plan-recovery/quarantine/<instance>
  run etcdctl_timed del "plan-recovery/quarantine/${instance}"
}

# Quarantines an instance that is running, and restarts it. Revoking the role is not enough, because a running Patroni
# keeps the etcd watch that it has already opened. The Patroni that starts next has no role, and so sees nothing.
quarantine_running_instance() {
  local scope="$1" instance="$2"
  local id
  id=$(jq -r .id <<<"${instance}")
  quarantine_instance "${instance}" '{"is_diverged":true}'
  restart_instance "${id}"
  wait_for "${DEADLINE_FRESH}" "${id} to leave ${scope}" "stop the Patroni of ${id} yourself" \
    gone probe_replaced_patroni "${scope}" "${id}"
  # Change: etcdctl del /patroni/<node>/members/<instance> (its Patroni has exited, and the key would stay for 30 s)
  run etcdctl_timed del "/patroni/${scope}/members/${id}"
}

# Prints `gone` once the Patroni that restart_instance has replaced is known to have exited. If the orchestrator cannot
# confirm that, the proof is that the Patroni's member key has expired.
probe_replaced_patroni() {
  local scope="$1" instance="$2"
  local state
  state=$(probe_replaced_process) || state=''
  if [[ "${state}" == 'exited' ]]; then echo gone; else probe_patroni_member_key "${scope}" "${instance}"; fi
}

# Prints an instance's Patroni member key, or `gone` if its Patroni is no longer registered in etcd.
probe_patroni_member_key() {
  local scope="$1" instance="$2"
  local key
  key=$(etcdctl_timed get --keys-only "/patroni/${scope}/members/${instance}") || return
  echo "${key:-gone}"
}

# Lets this host's quarantined instances rejoin their nodes. If an instance may have the only copy of a commit, its data
# directory is first moved aside, and Patroni then takes a new copy from the primary. Otherwise Patroni rewinds it.
release_quarantined_instances() {
  local records="$1"
  local entries entry id database instance directory roles verdict
  entries=$(jq -r --arg host "${HOST}" '.quarantine[] | select(.host == $host) | "\(.id);\(.database);\(.)"' <<<"${records}")
  for entry in ${entries}; do
    IFS=';' read -r id database instance <<<"${entry}"
    directory=$(get_instance_directory "${database}" "${id}") || die_database_unreadable "${database}"
    # A missing pgdata may only mean that its disk is not mounted. That disk may have unique commits, so the instance
    # stays quarantined.
    if [[ ! -d "${directory}/pgdata" ]] && ! compgen -G "${directory}/pgdata.set-aside-*" >/dev/null; then
      warn "${id} stays quarantined, because ${directory}/pgdata is missing. Mount its disk or, if that is lost \
for good, create the empty directory. Then run bash recover.sh again"
      continue
    fi
    # Check the data, and possibly set it aside, only while the instance still lacks its etcd role. If an interrupted
    # run has already given the role back, Patroni may be using the data directory.
    roles=$(get_etcd_roles "instance-${id}")
    verdict='none'
    if ! is_listed "instance-${id}" "${roles}"; then verdict=$(probe_diverged_commits "${instance}" "${directory}"); fi
    # Rarely: an instance has commits that its new primary lacks
    case "${verdict}" in
      none) ;;
      redundant) info "${id} is rewound instead of copied afresh, because no row would be lost with its last commits" ;;
      *) move_diverged_pgdata_aside "${database}" "${id}" "${directory}" "${verdict}" ;;
    esac
    end_quarantine "${id}"
    info "${id} may rejoin ${database}"
  done
}

# Sets aside the data of an instance that may have commits which its primary lacks, and reports why.
move_diverged_pgdata_aside() {
  local database="$1" instance="$2" directory="$3" verdict="$4"
  local target place
  target="${directory}/pgdata.set-aside-$(date +%s)"
  place="its data is in ${target} on ${HOST}"
  if [[ "${verdict}" == 'replicated' ]]; then
    # Save no warning about lost rows, because all the extra commits came from other Spock nodes.
    # record_skipped_commits checks whether the new primary has received those commits too.
    info "${instance} had applied recent commits of other nodes before its primary did: ${place}"
  elif [[ "${verdict}" == 'own' ]]; then
    warn_and_record_missing_rows "${database}" "${instance}" "${instance} had commits that its primary lacks: ${place}"
  else
    warn_and_record_missing_rows "${database}" "${instance}" "${instance} may have had commits that its primary lacks: ${place}"
  fi
  # Change: mv <instance directory>/pgdata <instance directory>/pgdata.set-aside-<time>
  run mv -T -- "${directory}/pgdata" "${target}"
  run flush_to_disk "${directory}"
  record_event set-aside instance="${instance}" path="${target}"
}

# Warns that rows may be missing, and saves the warning in etcd, so that verification on the recovery host reports it.
warn_and_record_missing_rows() {
  local database="$1" key_name="$2" warning="$3"
  # Change: etcdctl put plan-recovery/repairs/<instance> ...
  run etcdctl_timed put "plan-recovery/repairs/${database}/${key_name}" "${warning}"
  warn "${warning}"
}
