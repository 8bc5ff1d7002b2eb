def orchestrator_probe: "systemd";

# systemd has no quorum of its own to lose.
def with_orchestrator_advice($facts; $verdict): .;

# Takes a host whose Control Plane is down.
def service_advice: "to see why, run there: systemctl status \(.service)";
