# Reads "docker service inspect". Prints the settings that a start guard overrides, so that they can be
# restored later. The five fields are separated by semicolons:
# - the original restart delay, if it was saved in a label when an earlier start guard was added
# - the current restart delay
# - the etcd mode
# - OPTION=VALUE for each limit on retries. A start guard lifts these limits, because Swarm must retry the
#   failing task until the host has been recovered
# - the directory that an existing start guard mounts, unless the service is scaled down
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
