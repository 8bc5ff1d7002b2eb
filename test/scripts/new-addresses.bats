#!/usr/bin/env bats
# Hosts that come back, or are replaced, at other addresses than the inventory has.
load case

token=(--swarm-token-file /root/manager-token)
at_host_1=(--moved host-1=192.168.204.1)
first_command=(--host host-1 --address 192.168.204.1 --fenced 'host-1,host-2,host-3')

# The Swarm of a recovery host that has moved is created again, from the stack file.
world_with_moved_site() {
  compile_variant movable "${three}" '.swarm.stackFile = "/root/stack.yaml"
    | .hosts += [{id: "client-1", addresses: ["192.168.104.11"], mode: "client", state: "returning"}]'
  build_world movable
  move_machine host-1 host-2 host-3 client-1
}

assert_repointed() {
  assert_file_contains "$(data_path "$1" instances/db-1/configs/patroni.yaml)" '"192.168.204.1:2379"'
  assert_file_contains "$(data_path "$1" instances/db-1/configs/patroni.yaml.old)" '"192.168.104.1:2379"'
}

# bats test_tags=exhaustive
@test "a whole Swarm site moves with its disks, and the inventory is corrected" {
  world_with_moved_site
  recovered host-1 'run: bash recover.sh --moved host-1=192.168.204.1' "${first_command[@]}"
  run openssl verify -verify_ip 192.168.204.1 -CAfile "$(here certificates/ca.crt)" "$(here certificates/etcd-server.crt)"
  assert_success
  refute grep -rqF "$(sed -n 2p "${WORLD_SUITE}/ca/ca.key")" "${WORLD}/disk" "${WORLD}/journal"
  recovered host-2 'Log in to host-3' "${at_host_1[@]}" --host host-2 --address 192.168.204.2 "${token[@]}"
  recovered host-3 'Log in to' "${at_host_1[@]}" --host host-3 --address 192.168.204.3 "${token[@]}"
  recovered client-1 'run: bash recover.sh --moved client-1=192.168.204.11' "${at_host_1[@]}" \
    --host client-1 --address 192.168.204.11 --swarm-token-file /root/worker-token
  recovered host-1 'The recovery is finished' --moved client-1=192.168.204.11
  assert_output --partial 'Update the etcd members in the Patroni configuration of database app'
  assert_voters host-1 host-2 host-3
  for host in host-1 host-2 host-3; do assert_repointed "${host}"; done
  run jq -r '[.hosts[].addresses[0]] | join(" ")' "$(here plan-recovery/inventory.json)"
  assert_output '192.168.204.1 192.168.204.2 192.168.204.3 192.168.204.11'
  # Each host remembers the moves.
  recovered host-2 'The recovery is finished'
  refute_output --partial 192.168.104.
}

# bats test_tags=exhaustive
@test "a systemd site moves, with a replacement and a client host" {
  compile_variant movable-systemd systemd '.hosts = [.hosts[0] as $first | range(1; 5) | $first + {id: "host-\(.)",
    addresses: ["192.168.104.\(.)"], mode: (if . == 4 then "client" else "server" end),
    state: ["alive", "returning", "replaced", "returning"][. - 1]} | del(.machineId)]'
  build_world movable-systemd
  move_machine host-1 host-2 host-3 host-4
  recovered host-1 'Log in to host-2' "${first_command[@]}"
  recovered host-2 'Log in to' "${at_host_1[@]}" --host host-2 --address 192.168.204.2
  recovered host-4 'Log in to' "${at_host_1[@]}" --host host-4 --address 192.168.204.4
  assert_file_contains "$(data_path host-4 generated.config.json)" https://192.168.204.2:2379
  recovered host-1 'Log in to host-3'
  recovered host-3 'Log in to host-1' "${at_host_1[@]}" --host host-3 --address 192.168.204.3
  recovered host-1 'The recovery is finished' --writes-paused
  assert_file_contains "$(data_path host-1 plan-recovery/inventory.json)" '"192.168.204.4"'
  assert_repointed host-2
  assert_file_contains "$(data_path host-2 instances/db-1/configs/patroni.yaml)" 'patroni_replicator all cert'
  run openssl verify -verify_ip 192.168.204.2 -CAfile "${WORLD_SUITE}/ca/ca.crt" \
    "$(data_path host-2 instances/db-1/certificates/postgres/server.crt)"
  assert_success
  run jq -r '.peer_addresses[0]' "${WORLD}/disk/host-2$(get_state config-file)"
  assert_output 192.168.204.2
}

# bats test_tags=exhaustive
@test "a client host passes on the new address of the one before it" {
  compile_variant two-clients "${three}" '.hosts += [range(1; 3)
    | {id: "client-\(.)", addresses: ["192.168.104.1\(.)"], mode: "client", state: "returning"}]'
  build_world two-clients
  move_machine client-1 client-2
  recovered host-1 'Log in to host-2' --fenced host-2,host-3
  recovered host-2 'Log in to host-3'
  recovered host-3 'Log in to'
  recovered client-2 'run: bash recover.sh --moved client-1=192.168.204.11,client-2=192.168.204.12' \
    --moved client-1=192.168.204.11 --host client-2 --address 192.168.204.12 --swarm-token-file /root/worker-token
}

# bats test_tags=exhaustive
@test "one disk returns at a new address to a Swarm that has stayed" {
  world_after "${start}"
  move_machine host-2
  recovered host-2 'Log in to host-3' --host host-2 --address 192.168.204.2 "${token[@]}"
  assert_output --partial 'Join the Swarm of host-1'
  recovered host-3 'Log in to host-1'
  recovered host-1 'The recovery is finished'
  assert_output --partial 'hosts have moved: host-2 to 192.168.204.2'
}

# bats test_tags=exhaustive
@test "without an inventory beside it, the verify script says to correct one's own" {
  local copy="${WORLD_SUITE}/bundles/without-inventory"
  world_after "${start}"
  move_machine host-2
  recovered host-2 'Log in to host-3' --host host-2 --address 192.168.204.2 "${token[@]}"
  recovered host-3 'Log in to host-1'
  install -D -t "${copy}/host-1" "${GENERATED}/${verify}"
  applied "without-inventory/${verify#*/}"
  assert_output --partial 'correct these addresses in your inventory'
  refute [ -e "$(here plan-recovery/inventory.json)" ]
}

# bats test_tags=exhaustive
@test "a replacement joins from a new address" {
  world_with_two_voters
  replace_machine host-3
  move_machine host-3
  recover host-3 --yes
  assert_refuses 78 'add --host HOST --address'
  set_state host/host-3/no-image yes
  recover host-3 --yes --host host-3 --address 192.168.204.3 "${token[@]}"
  assert_refuses 75 'is not on this machine, and no registry serves it'
  set_state host/host-3/no-image no
  recovered host-3 'Log in to host-1'
  recovered host-1 'The recovery is finished' --writes-paused
  assert_file_contains "$(here plan-recovery/inventory.json)" '"192.168.204.3"'
}

# bats test_tags=exhaustive
@test "a wrong address is refused before anything changes" {
  local script='movable/host-1/1-prepare.sh'
  world_with_moved_site
  switch_on host-1
  refused_with 78 "does not have host-1's address 192.168.104.1" "${script}"
  refused_with 78 "does not have host-1's address 192.168.204.9" "${script}" --address 192.168.204.9
  refused_with 78 'is, or was, the address of host-2' "${script}" --address 192.168.104.2
  refused_with 78 'is, or was, the address of host-2' "${script}" --address 192.168.204.1 --moved host-2=192.168.204.1
  refused_with 64 'is not an IP address' "${script}" --address 192.168.204.256
  refused_with 64 'between IPv4 and IPv6' "${script}" --address fd00::1
  refused_with 64 'host-9 is not a host' "${script}" --moved host-9=192.168.204.9
  refused_with 64 'invalid value for --moved' "${script}" --moved 192.168.204.9
  recover host-1 --address 192.168.204.1
  assert_refuses 64 '--address needs --host'
}

# bats test_tags=exhaustive
@test "the former address of the recovery host is probed, and must be fenced" {
  local script='movable/host-1/1-prepare.sh'
  world_with_moved_site
  refused_with 78 'host-1 is not confirmed as fenced' "${script}" --address 192.168.204.1 "${fenced[@]}"
  assert_output --partial 'Is host-1 at its former address, 192.168.104.1, powered off'
  set_state more-managers 192.168.104.1:2380
  refused_with 78 'etcd is listening at 192.168.104.1, the former address of host-1' "${script}" "${first_command[@]:2}"
}

# bats test_tags=exhaustive
@test "a key that cannot be certified again is reported with openssl's reason" {
  world_with_moved_site
  applied movable/host-1/1-prepare.sh "${first_command[@]:2}"
  applied movable/host-1/2-restore.sh
  sed -i '/^-----/!s/.*/damaged/' "$(here certificates/etcd-server.key)" # complete, but not a key
  fails 75 'could not make a signing request from certificates/etcd-server.crt' movable/host-1/3-rewrite.sh
  assert_output --partial 'private key'
}

@test "a dry run shows the changes with the new address" {
  world_with_moved_site
  allowed movable/host-1/1-prepare.sh --address 192.168.204.1
  assert_output --partial 'host-1=https://192.168.204.1:2380'
  assert_output --partial '! docker swarm leave --force'
}

# bats test_tags=exhaustive
@test "an API certificate for the former address stops phase 1" {
  compile_variant movable-tls "${three}" '.swarm.stackFile = "/root/stack.yaml"
    | .api = {scheme: "https", caCert: "/etc/api/ca.crt", clientCert: "/etc/api/api.crt", clientKey: "/etc/api/api.key"}'
  build_world movable-tls
  move_machine host-1
  cp -- "$(here certificates/etcd-server.crt)" "${WORLD}/disk/host-1/etc/api/api.crt"
  refused_with 78 '/etc/api/api.crt does not cover 192.168.204.1' movable-tls/host-1/1-prepare.sh "${first_command[@]:2}"
}
