# Prints `starting` if systemd is running a unit or is about to, and otherwise `down`.
probe_service_starting_or_down() {
  local unit="$1"
  local state
  state=$(systemctl show --property=ActiveState --value "${unit}") || return
  if is_one_of "${state}" active activating; then echo starting; else echo down; fi
}

# Does nothing on systemd. The Swarm version of this function exits if the Swarm lists this machine as down.
require_swarm_node_up() { return 0; }
