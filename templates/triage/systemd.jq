# The name under which triage.sh saves the output of its orchestrator check.
def orchestrator_probe: "systemd";

# Returns a triage finding unchanged, because systemd has no quorum of its own that would need further advice.
def with_orchestrator_advice($facts; $verdict): .;

# Prints advice for a host whose Control Plane is down.
def service_advice: "to see why, run there: systemctl status \(.service)";
