# Keeps a revival from cutting this host's databases off from the surviving ones for up to 90 s.
#
# A revival restarts Docker's network agent, which announces by gossip that it is leaving. The other Swarm nodes try to
# reconnect to a node that has left only once a minute, but to a silent node every second. So a routing rule drops the
# announcement.

# Drops Docker's outgoing gossip. This only saves time, so a failure is ignored. A reboot removes the rule.
mute_gossip() {
  if ! has_port_rules; then return 0; fi
  EXIT_HOOKS+=(unmute_gossip)
  if is_gossip_muted; then return 0; fi
  # Change: ip rule add pref 1 ipproto udp sport 7946 blackhole (drops Docker's outgoing gossip during the revival)
  if run ip rule add pref 1 ipproto udp sport 7946 blackhole; then HAS_MUTED_GOSSIP='yes'; fi
}

# Before 4.17, Linux ignores the protocol and port of a rule, and would drop every packet.
has_port_rules() {
  local release
  release=$(uname -r) || abort
  [[ "${release}" =~ ^([0-9]+)\.([0-9]+) ]] || return
  ((BASH_REMATCH[1] > 4 || (BASH_REMATCH[1] == 4 && BASH_REMATCH[2] >= 17)))
}

unmute_gossip() {
  if ! is_gossip_muted; then return 0; fi
  # Change: ip rule del pref 1 ipproto udp sport 7946 blackhole
  run ip rule del pref 1 ipproto udp sport 7946 blackhole
  HAS_MUTED_GOSSIP='no'
}

# Also asks the kernel, because a script that was killed may have left the rule behind.
is_gossip_muted() {
  local rules
  if [[ "${HAS_MUTED_GOSSIP:-}" == 'yes' ]]; then return 0; fi
  rules=$(get_response 'dump terminated|not supported|does not take any arguments' ip rule list pref 1) || abort
  [[ "${rules}" == *7946*blackhole* ]]
}
