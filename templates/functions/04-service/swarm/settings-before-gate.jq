# Reads a service, and prints the settings that gating changes, separated by semicolons: the restart delay that an
# earlier gate has saved, the current delay, the etcd mode, and OPTION=VALUE for each setting that limits retries. A
# gated task fails until the gate opens, so with those settings Swarm would stop retrying it.
.[0].Spec | [
  .Labels["plan.recovery.env"] // "",
  ((.TaskTemplate.RestartPolicy.Delay // 5e9) / 1e9 | tostring),
  ([.TaskTemplate.ContainerSpec.Env[]? | select(startswith("PGEDGE_ETCD_MODE="))] | last // ""),
  (["restart-condition=\(.TaskTemplate.RestartPolicy.Condition | select(IN("none", "on-failure")))",
    "restart-max-attempts=\(.TaskTemplate.RestartPolicy.MaxAttempts | select(. > 0))",
    "update-failure-action=\(.UpdateConfig.FailureAction | select(. == "rollback"))"] | join(" "))
] | join(";")
