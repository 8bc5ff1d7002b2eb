# Prints a regex for the commands that manage services. Advice to the operator shows such commands with sudo.
get_service_command_pattern() { echo 'systemctl '; }
