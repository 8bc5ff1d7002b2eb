# Keeps a revival from cutting this host's databases off from the surviving ones for up to 90 s.
#
# A revival restarts Docker's network agent, which tells the other nodes that it is leaving. They look for a node that
# has left once a minute, but for one that has only gone silent every second. So that farewell is dropped.

# This only saves time, and needs Linux 4.17. The rule does not outlast a reboot.
mute_gossip() {
  EXIT_HOOKS+=(unmute_gossip)
  if is_gossip_muted; then return 0; fi
  # Change: ip rule add pref 1 ipproto udp sport 7946 blackhole (drops Docker's outgoing gossip during the revival)
  run ip rule add pref 1 ipproto udp sport 7946 blackhole || true
}

unmute_gossip() {
  if ! is_gossip_muted; then return 0; fi
  # Change: ip rule del pref 1 ipproto udp sport 7946 blackhole
  run ip rule del pref 1 ipproto udp sport 7946 blackhole
}

is_gossip_muted() {
  local rules
  rules=$(ip rule list pref 1 2>/dev/null) && [[ "${rules}" == *'sport 7946 blackhole'* ]]
}
