# Keeps an instance that missed a promotion from being rewound before its WAL has been checked.
#
# A quarantined instance has lost its etcd role. Patroni does not start Postgres until it can read etcd, so the data
# stays as it is, however the host comes back. A script on that host then checks it, and gives the role back.

# The record says how much of the instance's WAL the primary is known to have: {timeline, position, history}.
quarantine_instance() {
  local instance="$1" record="$2"
  local id roles
  id=$(jq -r .id <<<"${instance}")
  record=$(jq -c --argjson instance "${instance}" '.created_at = $instance.created_at' <<<"${record}")
  roles=$(get_etcd_roles "instance-${id}")
  # Already quarantined: keep the earlier, stricter WAL limit.
  if ! is_listed "instance-${id}" "${roles}"; then return 0; fi
  # Change: etcdctl put plan-recovery/quarantine/<instance> ...
  run etcdctl_timed put "plan-recovery/quarantine/${id}" "${record}"
  # Change: etcdctl user revoke-role instance-<instance> ... (one on a lost host: it cannot start until its WAL is checked)
  run etcdctl_timed user revoke-role "instance-${id}" "instance-${id}"
}

# etcdctl fails in the same way for a user that does not exist and for an etcd that does not answer.
get_etcd_roles() {
  local user="$1"
  local entry users
  if ! entry=$(etcdctl_timed user get -w json "${user}" 2>/dev/null); then
    users=$(read_etcd user list) || return
    if ! is_listed "${user}" "${users}"; then return 0; fi
    entry=$(read_etcd user get -w json "${user}") || return
  fi
  jq -r '.roles[]?' <<<"${entry}"
}

# A survivor that was cut off before the other servers failed looks current, but one of its replicas may have taken over.
quarantine_lost_replicas() {
  local node="$1" lost_hosts="$2"
  local record instances instance
  record=$(jq -c '{timeline}' <<<"${node}")
  instances=$(jq -c --arg hosts "${lost_hosts}" \
    '.instances[] | select(IN(.host; $hosts / "," | .[])) | {id, created_at}' <<<"${node}")
  for instance in ${instances}; do quarantine_instance "${instance}" "${record}"; done
}

# A Patroni that is running keeps its watch on etcd without a role, so it has to be restarted.
quarantine_running_instance() {
  local scope="$1" instance="$2"
  local id
  id=$(jq -r .id <<<"${instance}")
  quarantine_instance "${instance}" '{"is_diverged":true}'
  restart_instance "${id}"
  wait_for "${DEADLINE_FRESH}" "${id} to leave ${scope}" "stop the Patroni of ${id} yourself" \
    gone probe_member_key "${scope}" "${id}"
}

probe_member_key() {
  local scope="$1" instance="$2"
  local key
  key=$(etcdctl_timed get --keys-only "/patroni/${scope}/members/${instance}") || return
  echo "${key:-gone}"
}

# Lets this host's quarantined instances rejoin. One that has commits of its own is first set aside, and Patroni then
# copies it afresh from the primary.
readmit_instances() {
  local records="$1"
  local entries entry id database instance directory roles verdict
  entries=$(jq -r --arg host "${HOST}" '.quarantine[] | select(.host == $host) | "\(.id);\(.database);\(.)"' <<<"${records}")
  for entry in ${entries}; do
    IFS=';' read -r id database instance <<<"${entry}"
    directory=$(get_instance_directory "${database}" "${id}") || die_unreadable "${database}"
    # An empty mount point must not pass for an instance without data.
    if [[ ! -d "${directory}/pgdata" ]] && ! compgen -G "${directory}/pgdata.set-aside-*" >/dev/null; then
      warn "${id} stays out of ${database}, because ${directory}/pgdata is missing. Mount its disk or, if that is lost \
for good, create the empty directory. Then run bash recover.sh again"
      continue
    fi
    # An interrupted run may have given the role back, and Patroni is then using the data.
    roles=$(get_etcd_roles "instance-${id}")
    verdict='none'
    if ! is_listed "instance-${id}" "${roles}"; then verdict=$(probe_own_commits "${instance}" "${directory}"); fi
    # Rarely: an instance has commits that its new primary lacks
    if [[ "${verdict}" != 'none' ]]; then set_aside_instance "${database}" "${id}" "${directory}" "${verdict}"; fi
    # Change: etcdctl user grant-role instance-<instance> ...
    run etcdctl_timed user grant-role "instance-${id}" "instance-${id}"
    # Change: etcdctl del plan-recovery/quarantine/<instance>
    run etcdctl_timed del "plan-recovery/quarantine/${id}"
    info "${id} may rejoin ${database}"
  done
}

set_aside_instance() {
  local database="$1" instance="$2" directory="$3" verdict="$4"
  local target place
  target="${directory}/pgdata.set-aside-$(date +%s)"
  place="its data is in ${target} on ${HOST}"
  if [[ "${verdict}" == 'replicated' ]]; then
    # check_gaps finds out whether the primary has received them again.
    info "${instance} had applied some last changes of other nodes before its primary did: ${place}"
  elif [[ "${verdict}" == 'own' ]]; then
    note_missing_rows "${database}" "${instance}" "${instance} had commits that its primary lacks: ${place}"
  else
    note_missing_rows "${database}" "${instance}" "${instance} may have had commits that its primary lacks: ${place}"
  fi
  # Change: mv <instance directory>/pgdata <instance directory>/pgdata.set-aside-<time>
  run mv -T -- "${directory}/pgdata" "${target}"
  run sync -- "${directory}"
}

# The note waits in etcd until verification on the recovery host lists it.
note_missing_rows() {
  local database="$1" subject="$2" note="$3"
  # Change: etcdctl put plan-recovery/repairs/<instance> ...
  run etcdctl_timed put "plan-recovery/repairs/${database}/${subject}" "${note}"
  warn "${note}"
}
