# Chooses the next step from the state document, both for a real run and for --status. Start with the table at the end.
# Decides: which script runs next, and where.
include "orchestrator-steps";
include "assess-scripts";

# Returns the next step, with these fields:
#   action       `run` a script here, `hand-over` to the host of a script, or another action of `act` in recover.sh
#   script       the script for those two actions
#   position     how many of the scripts this run has dealt with, including that one
#   skipped      the phases that were passed over, because they are known to be finished
#   elsewhere    the first script that is pending on another host
#   is_blocked   whether this host has to wait for that script
#   left         the work that remains before the cluster is as redundant as it was, in words
def next_step:
  . as $state | assess_scripts as $scripts | INDEX(.hosts[]; .id) as $hosts | $hosts[.host] as $this_host
  | .run as $run | .run.options as $options | (.host == .recovery_host) as $is_recovery_host
  | ($options["--status"] // $options["--json"] | . != null) as $is_status
  | ($options["--yes"] != null and ($is_status | not)) as $is_unattended
  | [select(.cluster.etcd == "read") | list_unreplaced_hosts] as $unreplaced # only etcd knows the retired ones

  # ---- Which script on this host may run, and when this host has to wait for another.
  | def is_here: .host == $state.host;

    # Hosts return in any order, so another host's script may be pending although this run has passed it.
    def may_be_revisited: $state.cluster.api == "up" and (is_here or is_phase or (.role | IN(entry_role)) | not);
    # A machine without a login cannot read which hosts the operator has given up, so it sends nobody to a third host.
    def is_out_of_sight: ($state.cluster | .api == "up" and .etcd == "unasked") and (is_here or .host == $state.recovery_host | not);
    def is_due: .is_needed and (.index >= $run.position or may_be_revisited) and (is_out_of_sight | not);

    # With --yes, an option has to confirm every lost host, because the first removal drops the nodes of them all.
    def lacks_confirmation: .target as $target | .role == "remove" and $is_unattended
      and any($hosts[]; .decision and (.is_removal_confirmed | not)
        and (.id == $target or (is_named_by($options["--also"]) | not)));

    # --promote means not to wait for a server that is down, but the recovery cannot go on without that server either.
    def is_passed_by_promote: .role == "reattach" and $options["--promote"] and $hosts[.host].is_down;

    def must_be_awaited: $run.has_applied or is_here or $state.cluster.api == "down"
      or if is_phase then $state | has_non_voting_server
        else $is_recovery_host and ($run.has_requests | not)
          and ((.role | IN("reattach", "client-restart")) or ($is_unattended | not)) end;

    # With --plan, phase 1 runs even if it has finished, because it validates the saved restore plan.
    def is_finished_phase: IN(.role; $state.machine.finished_phases[]) and (.role == "prepare" and $options["--plan"] | not);

    # Of the other hosts that have to return, the first is the one that gives the most nodes a primary again.
    def by_outages_ended: .host as $host | [$state.nodes[].awaited_hosts | select(index([$host]))]
      | [$host != $state.host, -(map(select(length == 1)) | length), -length];

  # ---- The scripts to which the operator can be sent. Each of these returns nothing if it does not apply.
    def find_script($target; roles): $scripts[] | select(.target == $target and (.role | IN(roles)));
    def extra_script($path; $role): {$path, $role, host: .id, target: .id};

    # Every write to the old cluster will be lost. A host in that cluster runs its own script first.
    def old_cluster_script: select($run.has_requests or $this_host.runs_old_cluster | not)
      | first($state.hosts[] | select(.runs_old_cluster))
      | (if is_removed then "join" else "reattach" end) as $role | find_script(.id; $role);
    # A host with damaged credentials can only join as a new host.
    def removal_of_this_host: select($state.machine.credentials == "damaged" and ($is_recovery_host | not))
      | $this_host | select(is_removed | not) | find_script(.id; "remove");
    def next_replacement: $unreplaced[0] | values | .is_cleared as $is_cleared
      | find_script(.id; "join", if $is_cleared then "client-join" else "client-clear" end);
    def next_server_replacement: next_replacement | select(.role == "join");
    # The recovery host adds the client hosts, so it sends the operator to each of them in turn.
    def next_client_replacement: select($options["--join"] and $run.has_applied and .elsewhere == null)
      | next_replacement | select(.role != "join");
    # The last three scripts of a recovery do not count, because each has a row of its own.
    def host_script_elsewhere: .elsewhere | values | select(.role | IN("clients", "re-add", "verify") | not);
    # Only its own host can check the WAL of a quarantined instance. That instance may have to stay quarantined, so a
    # server sends the operator there only after a change, and such a client host never does.
    def quarantined_client: select([host_script_elsewhere] == [])
      | select(if $this_host.is_server then $run.has_applied else $this_host.has_quarantine | not end)
      | $state.hosts[] | select(.has_quarantine and is_member and (.is_server | not))
      | extra_script("databases/promote.sh"; "promote");
    # A real run learns from the verify script which host has to verify a database. --status does not run that far.
    def unreported_databases: $state | select($is_status and .incident.stage == "checked")
      | list_remote_databases | select(.is_reported or is_named_by($options["--skip-verification"]) | not);
    def remote_verification: {id: .} | extra_script("databases/verify-databases.sh"; "verify-databases");
    def server_without_timers: $state.hosts[] | select(.lacks_timers) | extra_script("before/install-timer.sh"; "install-timer");

  # ---- The conditions of the other actions.
    def is_waiting_for_voters: $state | .cluster.absent_voters != [] and .machine.credentials == "intact"
      and (.machine.needs_new_cluster or $run.has_requests or $options["--reattach"] or any(.hosts[]; .decision) | not);
    def has_nothing_to_show: $is_status and ($state | is_healthy_without_recovery)
      and ($run.has_requests or $options["--from"] | not);
    # Like the recovery host, this host verifies in every run, unless a host has failed since the recovery.
    def must_verify_here: ($run.has_verified_here | not) and ($state.host | IN(if $is_status then unreported_databases
      else $state | select(.incident.stage == "checked" or (.incident.is_verified and all(.hosts[]; .is_down | not)))
        | list_remote_databases end | .hosts[]));
    def can_set_up: $this_host.lacks_timers and ($run.has_tried_set_up | not);
    def is_cluster_unreadable: $state.cluster.api != "up" or $state.databases.unrestored == null;

  # ---- The kinds of row. Each does nothing once an action has been chosen.
    def unless_chosen(choice): if .action then . else choice end;
    def stage($stage): unless_chosen(.stage = $stage);
    def choose($action; condition): unless_chosen(if condition then .action = $action else . end);
    def send($action; script): unless_chosen(. + ([script | {$action, script: .}][0]));
    def hand_over(script): send("hand-over"; script);
    # Runs this host's first script that has one of these roles. Notes a script that is pending on another host.
    def run(roles; order): reduce ([$scripts[] | select((.role | IN(roles)) and is_due)] | sort_by(order)[]) as $script (.;
      if .action or .is_blocked then .
      elif $script | is_here and (lacks_confirmation | not) then .position = $script.index + 1
        | if $script | is_finished_phase then .skipped += [$script.path] else . + {action: "run", $script} end
      elif $script.is_pending | not then .
      elif $script | is_passed_by_promote or (.role == "remove" and .target == $state.host) then
        . + {elsewhere: $script, is_blocked: true}
      else . + {elsewhere: (.elsewhere // $script), is_blocked: ($script | must_be_awaited)} end);
    def run(roles): run(roles; .index);

  # ---- The table. The first row that applies is chosen.
    {action: null, script: null, position: $run.position, skipped: [], elsewhere: null, is_blocked: false}
    | stage("failure") # etcd must not lack a voting member for as long as a database may take to repair
      | send("join-first"; select($run.failure == "databases") | next_server_replacement)
      | hand_over(select($run.failure == "promotion") | $scripts[] | select(is_due and .is_pending and is_passed_by_promote))
      | choose("stop"; $run.failure)
    | stage("outage")
      | hand_over(old_cluster_script)
      | choose("wait"; is_waiting_for_voters)
      | choose("idle"; has_nothing_to_show)
      | hand_over(removal_of_this_host)
    | stage("hosts") # every replacement joins before the databases are updated, so that each is updated only once
      | run("prepare", "restore", "rewrite", "start")
      | run("reattach", "client-restart"; by_outages_ended)
      | run("remove")
      | run("join")
      | choose("set-up"; can_set_up and ($is_recovery_host | not))
    | stage("clients")
      | run(entry_role, "client-clear", "client-join", "clients")
      | hand_over(next_client_replacement)
      | hand_over(quarantined_client)
    | stage("databases") # a real run retries the databases first, which --status does not
      | send("verify-here"; select(must_verify_here) | $state.host | remote_verification)
      | hand_over(select($is_status and $state.incident.stage == "checked") | next_server_replacement)
      | hand_over(unreported_databases.hosts[0] | remote_verification)
      | send("join-first"; select($run.has_left_databases and .elsewhere == null) | next_server_replacement)
      | run("re-add")
      | run("verify")
      | choose("set-up"; can_set_up and .elsewhere == null)
      | choose("inconclusive"; is_cluster_unreadable and .elsewhere == null)
    | stage("end")
      | hand_over(host_script_elsewhere)
      | choose("no-primary"; $state.databases.held != [] and .elsewhere == null and $run.postponed == null)
      | hand_over(select($state.incident.stage == "open") | .elsewhere | values)
      | choose("postponed"; $run.postponed)
      | hand_over(next_replacement)
      | hand_over(.elsewhere | values)
      | choose("other-databases"; $options["--database"])
      | choose("unrestored"; $state.databases.unrestored != [])
      | choose("not-set-up"; $this_host.lacks_timers)
      | hand_over(server_without_timers)
      | choose("finished"; true)

    # Only etcd says whether the operator has given up on another host, so without etcd nobody is sent there.
    | if $state.cluster.etcd == "unread" and (.action | IN("wait", "hand-over"))
        and (.script.host // "" | IN($state.host, $state.recovery_host) or $hosts[.].runs_old_cluster | not)
      then . + {action: "unread", script: null, stage: "outage"} else . end
    | .left = [(select(.action == "join-first") | "the databases need attention, as described above"),
      (select(.stage == "end" and .elsewhere == null) | "database \($state.databases.unrestored[]?) has not been restored"),
      (select(.stage == "end" or .action == "join-first" or [.stage, .action] == ["clients", "hand-over"])
        | "\($unreplaced[].id) has not been replaced")];
