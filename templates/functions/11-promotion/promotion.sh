# Ends a promotion hold by making the most advanced instance the primary.

# Readmits this host's instances, and releases every hold that can be released now. Explains the others.
release_promotion_holds() {
  local scopes scope verdict outcome deadline
  HELD_NODES=()
  # Rarely: a rollback has stopped instances
  resume_stopped_instances
  readmit_instances
  scopes=$(list_recorded_holds)
  if [[ -z "${scopes}" ]]; then return 0; fi
  KEY_ROOT=$(get_key_root 2>/dev/null || get_key_root) || die_etcd_unreadable # saves a login for each later read
  deadline=$(($(get_uptime) + DEADLINE_FRESH))
  # In rounds, so that no node waits for the instances of another.
  while [[ -n "${scopes}" ]]; do
    for scope in ${scopes}; do
      verdict=$(assess_hold "${scope}")
      outcome=$(jq -r .outcome <<<"${verdict}")
      if [[ "${outcome}" == 'starting' ]] && is_before "${deadline}"; then continue; fi
      settle_hold "${scope}" "${outcome}" "${verdict}"
      scopes=$(grep -vxF -- "${scope}" <<<"${scopes}") || true
    done
    if [[ -n "${scopes}" ]]; then sleep 0.3; fi
  done
}

# Prints the held nodes, and the instances on this host that are waiting to be readmitted.
list_promotion_work() {
  list_recorded_holds
  get_quarantined_instances | jq -r --arg host "${HOST}" 'select(.host == $host).id'
}

# Prints the held node with one of these outcomes:
#   released     it is no longer held, or no longer exists
#   starting     the instances in `missing` should answer soon
#   absent       those in `missing` are not running
#   diverged     no instance has the commits of all the others; `outdated` lists those that `winner` lacks
#   promote      `winner` can be promoted. `outdated` is empty, unless the operator has named the winner
assess_hold() {
  local scope="$1"
  local node verdict
  node=$(get_held_node "${scope}" | jq -c 'select(.instances != [])')
  if [[ -z "${node}" ]]; then
    echo '{"outcome":"released"}'
    return
  fi
  verdict=$(survey_instances "${node}" | find_missing_instances "${node}")
  if jq -e .outcome <<<"${verdict}" >/dev/null; then echo "${verdict}"; else choose_winner "${verdict}"; fi
}

# Prints each instance of a node with its state, which is null unless it has answered and has applied all its WAL.
survey_instances() {
  local node="$1"
  local database id host is_registered state directory is_expected
  jq -r '"\(.database) " + (.instances[] | "\(.id) \(.host) \(.is_registered)")' <<<"${node}" \
    | while read -r database id host is_registered; do
      state='null' is_expected="${is_registered}"
      if [[ "${is_registered}" == 'true' ]]; then
        state=$(get_instance_state "${database}" "${id}" postgres)
      elif [[ "${host}" == "${HOST}" ]]; then
        directory=$(get_instance_directory "${database}" "${id}" </dev/null) || directory='/nonexistent'
        if [[ -d "${directory}/pgdata" ]]; then is_expected='true'; fi
      fi
      printf '{"is_expected": %s, "state": %s}\n' "${is_expected}" "${state}"
    done \
    | jq -nc --argjson node "${node}" '$node.instances[] | . + input | if .state.is_replaying then .state = null else . end'
}

# Reads the surveyed instances, and adds them to the node: `answered`, most advanced first, and `silent`. If it has to
# wait for some, it sets the outcome and `missing`. It does not wait for an instance that is not running if:
#   its disk is lost for good
#   the operator has named the database or an instance in --promote
#   it is fenced, etcd was current, and a surviving instance has all that the primary had published
find_missing_instances() {
  local node="$1"
  jq -sc --argjson node "${node}" --arg gone "${GONE_HOSTS},${OPTIONS[--also]:-}" \
    --arg named "${OPTIONS[--promote]:-}" '
    def is_named: IN($named / "," | .[]);
    def is_fenced: IN(.host; $node.fenced[]);

    (map(select(.state)) | sort_by(.state | [.timeline, .position]) | reverse) as $answered
    | ($answered | map(.id | select(is_named))[0]) as $chosen
    | any($node.database, .[].id; is_named) as $is_forced
    | ($node.position and any($answered[]; (is_fenced | not) and .state.position >= $node.position)) as $is_failover
    | (. - $answered) as $silent
    | ($silent | map(select(.is_expected and $chosen == null))) as $starting
    | ($silent | map(select(.is_expected or $is_forced or IN(.host; $gone / "," | .[]) | not))) as $absent
    | $node + {$answered, $silent, $chosen}
    + if any($absent[]; is_fenced | not) then {outcome: "absent", missing: $absent}
      elif $starting != [] then {outcome: "starting", missing: $starting}
      elif $answered == [] then {outcome: "absent", missing: $silent}
      elif $absent != [] and ($is_failover | not) then {outcome: "absent", missing: $absent}
      else {} end'
}

# Finds the first instance that has the commits of all the others, or takes the one that the operator has named.
choose_winner() {
  local node="$1"
  local candidates candidate outdated
  candidates=$(jq -r '.chosen // .answered[].id' <<<"${node}")
  for candidate in ${candidates}; do
    outdated=$(list_instances_ahead_of "${node}" "${candidate}")
    jq -c --arg id "${candidate}" --arg outdated "${outdated}" '.winner = (.answered[] | select(.id == $id))
      | .outdated = [(.answered[] | select(IN(.id; $outdated / "\n" | .[]))), (.silent[] | select(.is_registered))]
      | .left_out = .silent - .outdated
      | .outcome = if .outdated == [] or .chosen then "promote" else "diverged" end' <<<"${node}"
  done | jq -sc 'first(.[] | select(.outcome == "promote")) // first'
}

# Prints the other instances that have, or may have, a commit that the candidate lacks.
list_instances_ahead_of() {
  local node="$1" candidate="$2"
  local database id commits answer
  jq -r --arg id "${candidate}" \
    '"\(.database) " + (.answered[] | select(.id != $id) | "\(.id) \(.state.commits | tojson)")' <<<"${node}" \
    | while read -r database id commits; do
      answer=$(probe_commits "${database}" "${candidate}" "${commits}")
      if [[ "${answer}" != 'true' ]]; then echo "${id}"; fi
    done
}

settle_hold() {
  local scope="$1" outcome="$2" verdict="$3"
  local name leader
  if [[ "${outcome}" == 'released' ]]; then
    name=$(get_hold_name)
    leader=$(read_etcd get --print-value-only "/patroni/${scope}/leader")
    # Rarely: a held node has been removed from its database
    # Change: etcdctl del /patroni/<node>/leader
    if [[ "${leader}" == "${name}" ]]; then run etcdctl_timed del "/patroni/${scope}/leader"; fi
    forget_hold "${scope}"
    return
  fi
  report_hold "${verdict}"
  if [[ "${outcome}" == 'promote' ]]; then promote_winner "${scope}" "${verdict}"; else HELD_NODES+=("${scope}"); fi
}

# Patroni would rewind the other instances to follow the winner, so those that may have more are kept out first.
promote_winner() {
  local scope="$1" verdict="$2"
  local fields winner record instances instance host elsewhere=''
  fields=$(jq -r '.winner | "\(.id) \(.state | {timeline, position, history})"' <<<"${verdict}")
  read -r winner record <<<"${fields}"
  instances=$(jq -c '.outdated[] | {id, host, created_at}' <<<"${verdict}")
  for instance in ${instances}; do
    host=$(jq -r .host <<<"${instance}")
    host=$(get_controlling_host "${host}")
    # Rarely: --promote names one of two instances with commits of their own
    if [[ "${host}" == "${HOST}" ]]; then
      quarantine_running_instance "${scope}" "${instance}"
    else
      elsewhere="${host}"
    fi
  done
  if [[ -n "${elsewhere}" ]]; then
    warn "${winner} is not promoted yet. To stop the other instance first, run on ${elsewhere}: bash recover.sh --promote ${winner}"
    HELD_NODES+=("${scope}")
    return
  fi
  instances=$(jq -c '.left_out[] | {id, created_at}' <<<"${verdict}")
  for instance in ${instances}; do quarantine_instance "${instance}" "${record}"; done
  hand_over_leader_key "${scope}" "${winner}"
  readmit_instances
}

# Says what happens to a held node and why, or how to go on.
report_hold() {
  local verdict="$1"
  local lines line
  lines=$(jq -r --arg recovery_host "${RECOVERY_HOST}" '
    def names: map("\(.id) on \(.host)") | join(", ");
    def hosts: map(.host) | unique | join(",");
    def describe: "\(.id) on \(.host): timeline \(.state.timeline), last commit "
      + ([.state.commits[]? | tonumber | floor] | if . == [] then "unknown" else max | todate end);
    def describe_loss: "Commits that only \(names) has will be missing from the primary. Its data is set aside, not rewound";

    if .outcome == "promote" then
      "Promoting \(.winner | describe)",
      (.left_out + .outdated | select(. != []) | "Data loss: \(describe_loss)")
    elif .outcome == "diverged" then
      "WARNING: \(.scope) stays read-only, because each of its instances has, or may have, commits that another lacks:",
      "  \(.answered[] | describe)",
      "Choose one, for example: bash recover.sh --promote \(.winner.id)",
      "  \(.outdated | describe_loss)"
    elif .outcome == "starting" then
      "WARNING: \(.scope) stays read-only, because \(.missing | names) has not answered. Check its Patroni log",
      "  Once it runs, run bash recover.sh on its host",
      (select(.answered != []) | "  To promote without it: bash recover.sh --promote \(.answered[0].id)",
        "  \(.missing | describe_loss)")
    else
      "WARNING: \(.scope) stays read-only until \(.missing | names) is back, because it may have newer commits",
      "  Start it, and run bash recover.sh on its host",
      (.missing | map(select(.host != $recovery_host)) | select(. != [])
        | "  If its disk is lost for good, run on \($recovery_host): bash recover.sh --gone \(hosts)"),
      (select(.missing != .silent or .answered != [])
        | "  To promote without it: bash recover.sh --promote \(.database)", "  \(.missing | describe_loss)")
    end' <<<"${verdict}")
  while IFS= read -r line; do info "${line}"; done <<<"${lines}"
}
