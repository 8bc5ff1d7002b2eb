# Reads a Control Plane's environment as NAME=VALUE lines. Prints the variables that need a new value when its host's IP
# address changes from $former to $address.
([inputs | capture("^(?<key>PGEDGE_((PEER|CLIENT)_ADDRESSES|IPV4_ADDRESS))=(?<value>.*)") | .value /= ","]
  | from_entries) as $old
| $old | map_values(map(if IN($former, $old.PGEDGE_PEER_ADDRESSES[0]) then $address else . end))
| .PGEDGE_PEER_ADDRESSES //= [$address]
| to_entries[] | select(.value != $old[.key]) | "\(.key)=\(.value | join(","))"
