# The Control Plane advertises the addresses in its environment to etcd, and puts them into its certificate.
apply_new_address() {
  local address="${OPTIONS[--address]}"
  local settings setting
  local -a changes=()
  settings=$(get_service_spec "${SERVICE}" '.TaskTemplate.ContainerSpec.Env[]?' \
    | jq -Rnr --arg former "${ADDRESS}" --arg address "${address}" '
      [inputs | capture("^(?<key>PGEDGE_(PEER|CLIENT)_ADDRESSES)=(?<value>.*)")] | from_entries
      | map_values(. / "," | map(if . == $former then $address else . end))
      | .PGEDGE_PEER_ADDRESSES |= [$address] + ((. // []) - [$address])
      | to_entries[] | "\(.key)=\(.value | join(","))"')
  for setting in ${settings}; do changes+=(--env-add "${setting}"); done
  # Change: docker service update --env-add PGEDGE_PEER_ADDRESSES=<new address> ... ${SERVICE}
  run docker_retry service update --detach "${changes[@]}" "${SERVICE}"
}
