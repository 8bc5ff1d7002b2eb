# Reads an instance's service, and prints the arguments for another one on the same node, with its networks, its
# certificates and its image.
.[0].Spec.TaskTemplate
| "--constraint=\(.Placement.Constraints[])", "--network=\(.Networks[].Target)",
  (.ContainerSpec.Mounts[] | select(.Target == "/opt/pgedge/certificates")
    | "--mount=\(["type=bind", "source=\(.Source)", "target=\(.Target)", "readonly"] | @csv)"),
  .ContainerSpec.Image
