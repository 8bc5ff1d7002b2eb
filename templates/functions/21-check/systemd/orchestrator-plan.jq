# The part of a restore plan that depends on the orchestrator. systemd needs no recovery of its own.

def restarts_instances: false;
def keeps_instances_running: true;
# What the plan says about a client host: its Control Plane is restarted in a step after phase 4.
def client_restart_kind: "restarts-later";
# Maps each step that only systemd has to whether the plan needs it.
def orchestrator_steps: {"install-config": .orchestrator.lacksConfig};
def orchestrator_effects: empty;
def irreversible_orchestrator_effects: empty;
