# Reads "docker service inspect", and prints the settings that the start guard (block_start_until_recovered) overrides,
# so that they can be restored later. The fields are separated by semicolons: the restart delay that an earlier start
# guard has saved, the current delay, the etcd mode, and OPTION=VALUE for each setting that limits retries. Those limits
# have to be lifted, because a guarded task fails until its host has been recovered, and Swarm must keep retrying it.
# The last field is the directory that an existing start guard mounts, unless the service is scaled down.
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
