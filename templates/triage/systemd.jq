# The name under which triage.sh saves the output of its orchestrator check.
def orchestrator_probe: "systemd";

# Returns a triage finding unchanged. The Swarm version adds advice for a Swarm that has lost quorum, but
# systemd has no quorum to lose.
def with_orchestrator_advice($facts; $verdict): .;

# Prints advice for a host whose Control Plane is down.
def service_advice: "to see why, run there: systemctl status \(.service)";
