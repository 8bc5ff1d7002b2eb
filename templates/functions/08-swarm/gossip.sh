# Works around a side effect of "docker swarm init --force-new-cluster", which can cut this host's databases off from
# those on other hosts for up to 90 s.
#
# That command restarts Docker's network agent, which announces over Swarm's gossip protocol that it is leaving.
# After that announcement, the other Swarm nodes try to reconnect only once a minute. Without it, they try every second.
# So these functions block the announcement with a temporary routing rule.

# Adds a routing rule that drops Docker's outgoing gossip. The other Swarm nodes then miss this node's announcement that
# it is leaving, and so reconnect sooner. A failure is ignored, as it only costs time. A reboot removes the rule.
mute_gossip() {
  if ! has_port_routing_rule_support; then return 0; fi
  EXIT_HOOKS+=(unmute_gossip)
  if is_gossip_muted; then return 0; fi
  # Change: ip rule add pref 1 ipproto udp sport 7946 blackhole (drops Docker's outgoing gossip during --force-new-cluster)
  if run ip rule add pref 1 ipproto udp sport 7946 blackhole; then HAS_MUTED_GOSSIP='yes'; fi
}

# Succeeds if the kernel supports routing rules that match a port. Before 4.17, Linux ignores a rule's protocol and
# port, and would drop every packet.
has_port_routing_rule_support() {
  local release
  release=$(uname -r) || abort
  [[ "${release}" =~ ^([0-9]+)\.([0-9]+) ]] || return
  ((BASH_REMATCH[1] > 4 || (BASH_REMATCH[1] == 4 && BASH_REMATCH[2] >= 17)))
}

# Removes the routing rule that mute_gossip has added, so that Docker's gossip reaches the other Swarm nodes again.
unmute_gossip() {
  if ! is_gossip_muted; then return 0; fi
  # Change: ip rule del pref 1 ipproto udp sport 7946 blackhole
  run ip rule del pref 1 ipproto udp sport 7946 blackhole
  HAS_MUTED_GOSSIP='no'
}

# Succeeds if the routing rule that drops Docker's gossip is in place. Asks the kernel even if this script has not added
# the rule, because a killed script may have left it behind.
is_gossip_muted() {
  local rules
  if [[ "${HAS_MUTED_GOSSIP:-}" == 'yes' ]]; then return 0; fi
  rules=$(get_output_allowing_failure 'dump terminated|not supported|does not take any arguments' ip rule list pref 1) || abort
  [[ "${rules}" == *7946*blackhole* ]]
}
