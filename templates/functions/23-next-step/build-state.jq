# Builds the state document from recover.sh's observations: see get_state there. Reads the result of
# read_etcd_database_state, or null if etcd has not been read, and then the database nodes. Each line of $hosts is
# ID MEMBERSHIP DECISION CONFIRMATION, and each line of $scripts is PATH ROLE HOST TARGET WHEN.
include "report-lifetime";

def words: [scan("[^, \n]+")];
def lines: [split("\n")[] | select(. != "")];
def is_in($list): IN($list | words[]);

input as $records | input as $nodes | [$records.instances[]?.database] as $databases
| ($hosts | lines | map(split(" ") as [$id, $membership, $decision, $confirmation] | {$id, $membership,
    is_server: ($id | is_in($servers)),
    is_down: ($id | is_in($down)),
    decision: (if $decision == "-" then null else $decision end),
    is_removal_confirmed: ($confirmation == "yes"),
    runs_old_cluster: ($id | is_in($old_cluster)),
    is_cleared: ($id | is_in($cleared)),
    needs_restart: ($records["stale-clients"][$id] | . != null and . == $records.recovery),
    lacks_timers: ($id | is_in($without_timers)),
    has_quarantine: IN($id; $records.quarantine[]?.host)}
  | if .membership == "removed" and $records.retired[$id] then .membership = "retired" else . end)) as $all_hosts
| [$all_hosts[] | select(.membership | IN("member", "absent"))] as $registered

# Whether the re-add script has work to do for one database, to give it back what removed hosts had.
| def has_work: .lost_hosts[0] or .copied[0] or .closed[0] or .first_backups[0]
    or any(.hosts | keys[]; IN($registered[].id))
    or (.voters and [$registered[] | select(.is_server).id] - .voters != []);
  {
    $host, $recovery_host,
    incident: {
      id: (if $is_announced == "yes" then $records.recovery else null end),
      stage: ($incident | words[0] // "none"),
      $is_verified,
      undecided: ($undecided | words)},
    cluster: {
      api: (if $registered != [] then "up" elif $is_api_down == "yes" then "down" else "unknown" end),
      etcd: (if $records then "read" elif $is_etcd_unread == "yes" then "unread" else "unasked" end),
      voters: ($voters | words),
      absent_voters: ($absent_voters | words)},
    machine: {
      $credentials,
      is_join_unfinished: ($is_join_unfinished == "yes"),
      finished_phases: ($finished_phases | words),
      needs_new_cluster: ($needs_new_cluster == "yes")},
    hosts: $all_hosts,
    $nodes,
    databases: {
      held: ($held | words),
      beyond_recovery_host: [[$records.instances[]?] | group_by(.database)[] | select(all(.host != $recovery_host))
        | .[0].database as $id
        | {$id, hosts: (unique_by(.host) | sort_by($records.patroni["\(.scope)/members/\(.id)"] == null) | map(.host)),
          is_reported: any($records.reports[$id] | values; .recovery == $records.recovery and now - .saved_at <= report_lifetime)}],
      unrestored: ($records.restore | if . then keys else null end),
      # A deleted database gives "maybe", because the operator may still want to restore it from its saved spec.
      lack_instances: (if any($records.removed[$databases[]] | values; has_work) or ($records.restore // {}) != {} then "yes"
        elif $may_lack_instances or any($records.removed[]?; .deleted) then "maybe" else "no" end)},
    findings: [($records.repairs // {} | to_entries[] | {key, text: .value}),
        ($records.warnings // {} | to_entries[] | select(.value.accepted_in == "") | {key, text: .value.text})
      | {database: (.key / "/")[0], text} | select(IN(.database; $databases[]))],
    repairs: ($records.verdicts | if . then
      map(select(.findings != []) | {(.database): {changes, plan_id, questions, findings}}) | add // {} else null end),
    scripts: ($scripts | lines | map(split(" ") as [$path, $role, $host, $target, $when]
      | {$path, $role, $host, $target, is_planned: ($when == "always")})),
    run: {
      options: ($options | with_entries(select(.value != ""))),
      has_requests: ($requests != ""),
      $position,
      has_applied: ($last_applied != ""),
      has_tried_set_up: ($is_set_up_tried == "yes"),
      has_verified_here: ($is_verified_here == "yes"),
      has_left_databases: ($unfinished_databases != ""),
      postponed: (if $postponed == "" then null else $postponed end),
      failure: (if $failure == "" then null else $failure end)}
  }
