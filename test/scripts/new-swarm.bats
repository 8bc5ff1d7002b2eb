#!/usr/bin/env bats
# Creating a new Swarm in phase 1, and bringing the other hosts into it.
load case

create='total-loss/node-1/1-prepare.sh'
enter='total-loss/node-2/6-reattach.sh'
stack_file="${WORLD}/disk/node-1/root/control-plane.yaml"

@test "the stack is deployed on a drained node, with Docker 20.10 and without a registry" {
  world_after "${create}"
  assert_order 'availability drain' 'stack deploy .*--resolve-image never' 'scale .*node-1=0' 'availability active'
  assert_not_ran 'stack deploy .*--detach'
  assert_equal "$(get_state service/control-plane_node-1/constraint)" "node.id==$(get_state host/node-1/node)"
}

@test "a stack file that is missing, or needs variables, is refused before a Swarm is created" {
  build_world total-loss
  echo '    image: control-plane:${VERSION}' >>"${stack_file}"
  refused 78 'variables' "${create}"
  rm -- "${stack_file}"
  refused 78 'there is no stack file' "${create}"
  assert_fix /root/control-plane.yaml
  in_world create_swarm node-1
  refused 78 'the Swarm has no complete stack' "${create}"
}

@test "a missing or invalid join token is refused before the host leaves its Swarm" {
  world_before "${enter}"
  refused_with 64 'join token is required' "${enter}"
  assert_fix 'docker swarm join-token manager'
  refused_with 64 '/etc/group does not contain one' "${enter}" --swarm-token-file /etc/group
}

@test "a rejected join token is reported, and the right one can be pasted" {
  world_before "${enter}"
  echo SWMTKN-1-wrong >"${WORLD}/disk/node-2/root/wrong-token"
  fails 75 'could not join the Swarm' "${enter}" --swarm-token-file /root/wrong-token
  WORLD_INPUT="${WORLD}/disk/node-2/root/manager-token" applied "${enter}" --swarm-token-file -
}

@test "a join that Docker completes although it has reported an error is not a failure" {
  world_before "${enter}"
  fault 'curl */swarm/join' run 'add_node node-2 manager'
  applied "${enter}" --swarm-token-file /root/manager-token
}

@test "a relative token file is found in the caller's directory" {
  world_before "${enter}"
  allowed "${enter}" --swarm-token-file root/manager-token
}

# bats test_tags=exhaustive
@test "a missing image is pulled before the Swarm is created, or else refused" {
  build_world total-loss
  sed -i '/^  node-1:/a\    image: control-plane:v0.10.0' "${stack_file}"
  set_state host/node-1/no-image yes
  refused 69 'the image control-plane:v0.10.0 is not on this machine' "${create}"
  set_state registry yes
  options_for "${create}"
  applied "${create}" "${OPTIONS_FOR[@]}"
  assert_order 'docker pull control-plane:v0.10.0' 'swarm init'
}

@test "an external secret is refused until the operator has created it" {
  build_world total-loss
  sed -i '/^  node-1:/a\    secrets: [key]' "${stack_file}"
  echo 'secrets: {key: {external: true}}' >>"${stack_file}"
  refused 78 'uses the external secret key' "${create}"
  in_world create_swarm node-1
  mkdir -p "${WORLD}/state/secret/key"
  options_for "${create}"
  allowed "${create}" "${OPTIONS_FOR[@]}"
}

@test "a host joins on the port in the join command, and listens on that port too" {
  world_before "${enter}"
  run_function "${enter}" 'SWARM_SETTINGS={} SWARM_TOKEN=token SWARM_MANAGER="${RECOVERY_MANAGER%:*}:12377"
    build_join_request | jq -r --arg own "${ADDRESS}" "[.ListenAddr, .AdvertiseAddr == \$own, .RemoteAddrs[0][-6:]] | @sh"'
  assert_line "'0.0.0.0:12377' true ':12377'"
}

# bats test_tags=exhaustive
@test "a host that has moved keeps the settings of the Swarm that it leaves, even if it is interrupted" {
  local moved=(--address 192.168.204.1 --fenced 'host-1,host-2,host-3')
  build_world "${three}"
  printf 'services:\n  host-1: {}\n' | install -D /dev/stdin "$(here plan-recovery/stack.yaml)"
  echo '{"ListenAddr": "192.168.104.1:2377", "DataPathPort": 4790, "DefaultAddressPool": ["172.20.0.0/16"], "SubnetSize": 26}' \
    >"${WORLD}/disk/host-1/var/lib/docker/swarm/docker-state.json"
  move_machine host-1
  fault 'docker swarm init*' fail '1 interrupted' 1
  fails 1 'command failed' "${prepare}" "${moved[@]}"
  applied "${prepare}" "${moved[@]}"
  assert_ran 'swarm init --advertise-addr 192.168.204.1 --data-path-port 4790 --default-addr-pool 172.20.0.0/16 .*-length 26$'
}
