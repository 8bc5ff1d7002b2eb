# Prints a pattern for the commands that manage services, which need root.
get_service_command_pattern() { echo 'systemctl '; }
