# Reads an instance's service, and prints the Docker arguments for a temporary service on the same Swarm node, with the
# instance's networks, certificates and image.
.[0].Spec.TaskTemplate
| "--constraint=\(.Placement.Constraints[])", "--network=\(.Networks[].Target)",
  (.ContainerSpec.Mounts[] | select(.Target == "/opt/pgedge/certificates")
    | "--mount=\(["type=bind", "source=\(.Source)", "target=\(.Target)", "readonly"] | @csv)"),
  .ContainerSpec.Image
