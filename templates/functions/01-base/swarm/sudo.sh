# Prints a regex for the commands that manage services. Advice to the operator shows such commands with sudo.
get_service_command_pattern() {
  printf '%s\n' 'systemctl |docker (config|exec|info|kill|load|login|logs|network|node|pull|rmi|secret|service|stack|swarm|tag)\b'
}
