def orchestrator_probe: "systemd";

# systemd has no quorum of its own to lose.
def with_orchestrator_advice($facts; $verdict): .;
