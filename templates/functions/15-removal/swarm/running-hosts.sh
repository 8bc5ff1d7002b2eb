# Prints the evidence that a host's old machine, and not a replacement, is running, or nothing. A replacement joins the
# Swarm as a different node.
describe_running_old_machine() {
  local host="$1"
  describe_if_node_ready "${host}" || true
}
