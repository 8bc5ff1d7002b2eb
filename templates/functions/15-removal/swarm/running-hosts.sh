# Prints a message if a host's old machine is still running, as shown by its Swarm node being ready. Otherwise prints
# nothing. A replacement machine does not cause the message, because it joins as a different Swarm node.
describe_running_old_machine() {
  local host="$1"
  describe_if_machine_ready "${host}" || true
}
