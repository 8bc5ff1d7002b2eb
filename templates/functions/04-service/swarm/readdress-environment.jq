# Reads a Control Plane's NAME=VALUE lines, and prints those that change when it moves from $former to $address.
([inputs | capture("^(?<key>PGEDGE_((PEER|CLIENT)_ADDRESSES|IPV4_ADDRESS))=(?<value>.*)") | .value /= ","]
  | from_entries) as $old
| $old | map_values(map(if IN($former, $old.PGEDGE_PEER_ADDRESSES[0]) then $address else . end))
| .PGEDGE_PEER_ADDRESSES //= [$address]
| to_entries[] | select(.value != $old[.key]) | "\(.key)=\(.value | join(","))"
