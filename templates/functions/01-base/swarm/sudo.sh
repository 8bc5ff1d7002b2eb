# Prints a pattern for the commands that manage services, which need root.
get_service_command_pattern() {
  printf '%s\n' 'systemctl |docker (config|info|kill|load|login|network|node|pull|save|secret|service|stack|swarm)\b'
}
