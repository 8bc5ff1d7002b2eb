# The part of a restore plan that depends on the orchestrator. systemd needs no recovery of its own.

def restarts_instances: false;
def keeps_instances_running: true;
def client_restart_kind: "restarts-later";
def orchestrator_steps: {"install-config": .orchestrator.lacksConfig};
def orchestrator_effects: empty;
def irreversible_orchestrator_effects: empty;
