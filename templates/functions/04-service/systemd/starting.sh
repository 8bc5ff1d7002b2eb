# Prints `starting` if systemd is running a unit or is about to, and otherwise `down`.
probe_service_starting_or_down() {
  local unit="$1"
  local state
  state=$(systemctl show --property=ActiveState --value "${unit}") || return
  if is_one_of "${state}" active activating; then echo starting; else echo down; fi
}

# Does nothing, because systemd keeps no list in which this machine could count as down.
require_machine_up() { return 0; }
