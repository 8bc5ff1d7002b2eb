# Converts the output of "docker service inspect" to the fields that "docker inspect" would print for its container.
# A service refers to a volume only by name, so this assumes that the volume is under /var/lib/docker/volumes.
.[0].Spec.TaskTemplate.ContainerSpec
| {
    Args: (.Command[1:] + .Args),
    Config: {Env: (.Env // [])},
    Mounts: [.Mounts[]? | select(.Source) | {
      Source: (if .Type == "volume" then "/var/lib/docker/volumes/\(.Source)/_data" else .Source end),
      Destination: .Target
    }]
  }
