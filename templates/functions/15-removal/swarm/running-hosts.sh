# Prints evidence that a host's old machine is running, or nothing if there is none. The evidence is that the host's old
# Swarm node is ready. A replacement machine cannot be mistaken for it, because it joins as a different Swarm node.
describe_running_old_machine() {
  local host="$1"
  describe_if_swarm_node_ready "${host}" || true
}
