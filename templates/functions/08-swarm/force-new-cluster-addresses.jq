# Prints the options that make "docker swarm init --force-new-cluster" keep the addresses of this Swarm node,
# one word per line. The input is docker-state.json. If that file has no address to advertise, $address is
# used. If $interface is set, it replaces the listen address 0.0.0.0.
if $interface == "" then . else .ListenAddr |= (. // "0.0.0.0:2377" | sub("^0\\.0\\.0\\.0"; $interface)) end
| with_entries(select(.value | IN("", "0.0.0.0:2377") | not))
| {
  "--advertise-addr": (.AdvertiseAddr // .LocalAddr // $address),
  "--listen-addr": .ListenAddr,
  "--data-path-addr": .DataPathAddr
}
| to_entries[] | select(.value) | .key, .value
