#!/usr/bin/env bats
# Sites that differ from the examples in ordinary ways.
load ../scripts/case

setup_file() {
  # shellcheck disable=SC2016  # a literal dollar sign
  BATS_TEST_TMPDIR="${BATS_FILE_TMPDIR}" compile_variant site "${three}" '.recovery.restart = "none"
    | .recovery.deadlines = ({stop, swarm, etcd, api, fresh, task, join} | map_values(777))
    | .swarm.stackFile = "/root/stack.yaml"
    | .hosts[] |= (.addresses = ["\(.id).example.test"] | .dataDirectory = "/srv/o\u0027brien, $site/control plane")'
}

# bats test_tags=exhaustive
@test "a recovery works with host names, an awkward path, a separate Swarm network, a key root and Docker from snap" {
  local number settings
  build_world site
  settings=$(get_swarm_settings)
  set_state key-root tenant
  set_state utc-offset -08:00
  uninstall docker
  for number in 1 2 3; do
    set_state "host/host-${number}/swarm-address" "10.9.0.${number}"
    mkdir -p "${WORLD}/disk/host-${number}/snap/bin"
    ln -s "${WORLD_HOME}/fake" "${WORLD}/disk/host-${number}/snap/bin/docker"
  done
  echo '{}' >"${WORLD}/disk/host-1/var/lib/docker/swarm/docker-state.json"
  reboot_host host-1
  recovered host-1 'Log in to host-2 (host-2.example.test)' "${fenced[@]}"
  assert_ran 'swarm init --force-new-cluster --advertise-addr 10.9.0.1'
  recovered host-2 'Log in to host-3'
  recovered host-3 'Log in to host-1'
  recovered host-1 'The recovery is finished'
  assert_voters host-1 host-2 host-3
  # Even with restart none, no hold is left behind.
  assert_equal "$(get_swarm_settings)" "${settings}"
  assert_not_ran 'service update .*--force .*_host-1'
}

@test "a new Swarm advertises an IP address, and never a loopback one" {
  local script='site/check.sh@host-1'
  build_world site
  run_function "${script}" get_advertise_address
  assert_line 192.168.105.1
  fault 'getent ahosts host-1*' answer '127.0.1.1 STREAM host-1'
  run_function "${script}" get_advertise_address
  assert_line 192.168.105.1
  fault 'getent ahosts host-[23]*' fail '2 '
  run_function "${script}" get_advertise_address
  assert_refuses 78 'resolves to no routable address'
}

@test "a wait ends at the inventory's deadline" {
  build_world site
  set_state host/host-2/power on
  refused 75 'timed out after 777 s' site/host-1/1-prepare.sh
}

# bats test_tags=exhaustive
@test "a public client address, which the machine cannot bind, does not stop phase 3" {
  compile_variant public "${three}" '.hosts[0].addresses += ["203.0.113.1"]'
  build_world public
  set_state host/host-1/public-address 203.0.113.1
  recovered host-1 'Log in to host-2' "${fenced[@]}"
}

@test "phase 4 finishes although the list of instances does not fit into one argument" {
  local script='total-loss/node-1/4-start.sh' instances
  world_before "${script}"
  # Long names make the list as large as that of 900 instances, at a fraction of the time.
  instances=$(jq -nc '{kvs: [range(30) | {instance_id: "instance-\(.)", host_id: "node-2", node_name: "n1",
    database_id: ("database-\(.)" + "x" * 2500)} | {key: ("/instances/\(.instance_id)" | @base64), value: (tojson | @base64)}]}
    | .kvs += [{key: ("/hosts/node-1" | @base64)}] | {responses: [{Response: {response_range: .}}]}')
  fault 'etcdctl *txn -w json' answer "${instances}"
  applied "${script}"
  assert_ran 'etcdctl .*txn -w json'
}

# A router translates host-1's address to 10.0.0.5.
put_behind_nat() {
  set_state host/host-1/public-address 192.168.104.1
  set_state host/host-1/swarm-address 10.0.0.5
  set_state host/host-1/node-address 192.168.104.1
}

# bats test_tags=exhaustive
@test "a host behind NAT is told how to declare its address, and then recovers" {
  build_world "${three}"
  put_behind_nat
  recover host-1 --yes "${fenced[@]}"
  assert_refuses 78 'has an address that matches no host'
  assert_fix '(NAT): echo ADDRESS | tee -a /etc/plan-nat-addresses'
  refused_with 78 'the former address of host-1' "${prepare}" --address 10.0.0.5 "${fenced[@]}"
  assert_fix 'first check that this address belongs to another machine. If a router translates 192.168.104.1 to this machine'

  printf '# elastic\n192.168.104.1' >"${WORLD}/disk/host-1/etc/plan-nat-addresses"
  fault '*192.168.104.1 3000' hang
  refused 75 'cannot reach itself' "${prepare}"
  assert_fix 'ip address add 192.168.104.1 dev lo'
  clear_faults
  recovered host-1 'Log in to host-2' "${fenced[@]}"
  assert_ran 'swarm init --force-new-cluster --advertise-addr 192.168.104.1 --listen-addr 10.0.0.5:2377$'
  run_function "${three}/check.sh@host-1" "SWARM_SETTINGS='{}'; list_new_swarm_options | paste -sd ' '"
  assert_line '--advertise-addr 192.168.104.1 --listen-addr 10.0.0.5:2377'
}

@test "under sudo, the commands in advice start with sudo" {
  build_world "${three}"
  WORLD_SHELL_ENV=(SUDO_USER=admin)
  run_function "${prepare}" 'warn "run bash recover.sh, or sudo bash triage.sh (journalctl -e shows it) if Docker is up"
    die 75 "docker info failed" "docker service ls -q | xargs -r docker service rm; docker node rm --force ID"'
  assert_line --partial 'run sudo bash recover.sh, or sudo bash triage.sh (sudo journalctl -e shows it) if Docker is up'
  assert_line --partial 'ERROR: docker info failed'
  assert_fix 'sudo docker service ls -q | xargs -r sudo docker service rm; sudo docker node rm --force ID'
}

@test "BusyBox's programs are named, instead of a lock seeming held or the bundle changed" {
  local bin="${WORLD}/disk/host-1/usr/local/bin"
  build_world "${three}"
  install -D /dev/stdin "${bin}/busybox" <<<$'#!/bin/sh\nexit 1'
  for name in flock realpath sha256sum; do ln -s busybox "${bin}/${name}"; done
  refused 69 'lack options that this script needs: flock realpath sha256sum' "${prepare}"
  recover host-1
  assert_refuses 69 "these programs are BusyBox's"
}
