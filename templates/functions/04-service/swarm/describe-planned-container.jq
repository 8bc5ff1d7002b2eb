# Converts the output of "docker service inspect" to the fields that "docker inspect" would print for its container.
# The source of a volume is a name, and its files are taken to be in Docker's default place.
.[0].Spec.TaskTemplate.ContainerSpec
| {
    Args: (.Command[1:] + .Args),
    Config: {Env: (.Env // [])},
    Mounts: [.Mounts[]? | select(.Source) | {
      Source: (if .Type == "volume" then "/var/lib/docker/volumes/\(.Source)/_data" else .Source end),
      Destination: .Target
    }]
  }
