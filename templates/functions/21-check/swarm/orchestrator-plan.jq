# The part of a restore plan that depends on what happens to the Swarm.

# Whether phase 1 restarts this host's database containers, as forcing or replacing the Swarm cluster does.
def restarts_instances: .orchestrator.action | IN("force", "replace");
# Whether the Swarm is kept as it is, so that no database container restarts.
def keeps_instances_running: .orchestrator.action == "keep";
# The effect that the restore plan lists for a surviving client host.
def client_restart_kind: "restarts-in-phase-4";

# Returns {STEP: whether to run it} for the steps of a restore that are specific to Swarm.
def orchestrator_steps:
  .orchestrator.action as $action
  | {"stage-data": (.source != "restored"),
    "keep-swarm": ($action == "keep"),
    "force-new-cluster": ($action == "force"),
    "leave-swarm": ($action == "replace"),
    "create-swarm": ($action | IN("replace", "create"))};

# Describes to the operator what the restore will do to the Swarm.
def orchestrator_effects:
  .host as $host | .orchestrator.action as $action
  | {subject: "Swarm"} + if $action == "force" then
      {kind: "is-forced", $host, text: "needs --force-new-cluster, which restarts every container on \($host)"},
      {kind: "restarts-workers", text: "also restarts the containers of any worker that takes over 30 s to reconnect"}
    elif $action == "keep" then {kind: "has-leader", text: "has a leader, so no database container restarts"}
    else {kind: "is-created", $host,
      text: "is created anew on \($host). Every other host has to join it, which restarts its containers"} end;

def irreversible_orchestrator_effects:
  select(restarts_instances) | {kind: "restarts-containers", text: "every container on \(.host) restarts"};
