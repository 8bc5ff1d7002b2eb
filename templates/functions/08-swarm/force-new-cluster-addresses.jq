# Reads this node's docker-state.json, and prints the options with which "docker swarm init --force-new-cluster" keeps
# the node's addresses, one word per line. A node with no recorded address advertises $address. If $interface is set, a
# node that listened on all addresses listens on $interface instead.
if $interface == "" then . else .ListenAddr |= (. // "0.0.0.0:2377" | sub("^0\\.0\\.0\\.0"; $interface)) end
| with_entries(select(.value | IN("", "0.0.0.0:2377") | not))
| {
  "--advertise-addr": (.AdvertiseAddr // .LocalAddr // $address),
  "--listen-addr": .ListenAddr,
  "--data-path-addr": .DataPathAddr
}
| to_entries[] | select(.value) | .key, .value
