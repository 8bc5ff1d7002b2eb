# The part of a restore plan that depends on what happens to the Swarm.

def restarts_instances: .orchestrator.action | IN("force", "replace");
def keeps_instances_running: .orchestrator.action == "keep";
def client_restart_kind: "restarts-in-phase-4";

def orchestrator_steps:
  .orchestrator.action as $action
  | {"stage-data": (.source != "restored"),
    "keep-swarm": ($action == "keep"),
    "force-new-cluster": ($action == "force"),
    "leave-swarm": ($action == "replace"),
    "create-swarm": ($action | IN("replace", "create"))};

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
