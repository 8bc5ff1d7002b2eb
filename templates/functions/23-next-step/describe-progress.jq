# Reads the state document, and prints the lines "Done so far" and "Unfinished" of --status. Prints nothing if this host
# knows of no recovery. $saved has the saved decisions, as HOST=ACTION, and $phases counts the recorded phases.
include "orchestrator-steps";
include "assess-scripts";

. as $state | assess_scripts as $scripts
| def has_work($role; $target): any($scripts[]; .role == $role and .target == $target and .is_needed and .is_pending);
  def is_pending($role): any($scripts[]; .role == $role and .is_pending);
  def pending_new_cluster: select(.machine.needs_new_cluster) | describe_new_cluster;

  def list_finished_tasks:
    "etcd has quorum with \(.cluster.voters | join(", "))",
    (.hosts[] | select(is_removed) | "\(.id) is removed"),
    (select(.incident.is_verified) | "the cluster is verified");

  def list_unfinished_tasks:
    pending_new_cluster,
    (.hosts[] | select(is_registered)
      | if IN("\(.id)=\(.decision)"; $saved / " " | .[]) then "removing \(.id), which must stay off (confirmed: \(.decision))"
        elif has_work("remove"; .id) then "removing \(.id)"
        elif .is_down or (is_member | not) then "bringing \(.id) back" else empty end),
    "replacing \(list_unreplaced_hosts.id)",
    (.hosts[] | select(.lacks_timers) | "setting up \(.id)"),
    (.hosts[] | select(.has_quarantine and (.is_server | not)) | "checking the instances on \(.id)"),
    "giving \(.databases.held[]) a primary",
    (select(is_pending("re-add")) | "updating the databases"),
    if .incident.undecided != [] then "your decision on \(.incident.undecided | join(", "))"
    else select(is_pending("verify")) | "verification" end;

  if .host == .recovery_host and may_need_quorum_restored
    and (IN("start"; $state.machine.finished_phases[]) or is_healthy_without_recovery | not) then
    {finished: [select($phases > 0) | "\($phases) of the 4 phases that restore quorum"],
      unfinished: [pending_new_cluster, "restoring quorum, and all later steps"]}
  elif .incident.id then {finished: [list_finished_tasks], unfinished: [list_unfinished_tasks]}
  else empty end
| "Done so far: \(.finished | if . == [] then "nothing on \($state.host)" else join("; ") end)",
  "Unfinished: \(.unfinished | if . == [] then "nothing" else join("; ") end)"
