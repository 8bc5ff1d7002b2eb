# Reads an instance's Swarm service, and prints the Docker arguments for a temporary service in which to run a
# query. That service gets the instance's Swarm node, networks, certificates and image.
.[0].Spec.TaskTemplate
| "--constraint=\(.Placement.Constraints[])", "--network=\(.Networks[].Target)",
  (.ContainerSpec.Mounts[] | select(.Target == "/opt/pgedge/certificates")
    | "--mount=\(["type=bind", "source=\(.Source)", "target=\(.Target)", "readonly"] | @csv)"),
  .ContainerSpec.Image
