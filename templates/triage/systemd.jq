# triage.sh saves the output of each check under a name. This is the name for the check of the orchestrator.
def orchestrator_probe: "systemd";

# Leaves the finding unchanged, because systemd has no quorum of its own to lose.
def with_orchestrator_advice($facts; $verdict): .;

# Prints advice for a host whose Control Plane is down.
def service_advice: "to see why, run there: systemctl status \(.service)";
