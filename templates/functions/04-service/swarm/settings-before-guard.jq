# Prints the settings of a Swarm service that a start guard overrides, so that they can be restored later.
# Reads "docker service inspect". The output has five fields, separated by semicolons:
# - the original restart delay, if an earlier start guard has saved it in a label
# - the current restart delay
# - the etcd mode
# - OPTION=VALUE for each setting that limits retries. A start guard lifts these limits, because Swarm must
#   keep restarting the service until the host has been recovered
# - the directory that an existing start guard mounts. It is empty if the service is scaled down
.[0].Spec | [
  .Labels["plan.recovery.env"] // "",
  ((.TaskTemplate.RestartPolicy.Delay // 5e9) / 1e9 | tostring),
  ([.TaskTemplate.ContainerSpec.Env[]? | select(startswith("PGEDGE_ETCD_MODE="))] | last // ""),
  (["restart-condition=\(.TaskTemplate.RestartPolicy.Condition | select(IN("none", "on-failure")))",
    "restart-max-attempts=\(.TaskTemplate.RestartPolicy.MaxAttempts | select(. > 0))",
    "update-failure-action=\(.UpdateConfig.FailureAction | select(. == "rollback"))"] | join(" ")),
  ([select(.Mode.Replicated.Replicas == 1).TaskTemplate.ContainerSpec.Mounts[]?
    | select(.Target == "/plan-recovery").Source] | last // "")
] | join(";")
