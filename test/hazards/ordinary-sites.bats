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
  local script='site/01-prepare-on-host-1.sh'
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
  refused 75 'timed out after 777 s' site/01-prepare-on-host-1.sh
}

@test "a public client address, which the machine cannot bind, does not stop phase 3" {
  compile_variant public "${three}" '.hosts[0].addresses += ["203.0.113.1"]'
  build_world public
  set_state host/host-1/public-address 203.0.113.1
  recovered host-1 'Log in to host-2' "${fenced[@]}"
}

@test "phase 4 finishes although the list of instances does not fit into one argument" {
  local script='total-loss/04-start-on-node-1.sh' instances
  world_before "${script}"
  # Long names make the list as large as that of 900 instances, at a fraction of the time.
  instances=$(jq -nc '{kvs: [range(30) | {instance_id: "instance-\(.)", host_id: "node-2", node_name: "n1",
    database_id: ("database-\(.)" + "x" * 2500)} | {key: (.instance_id | @base64), value: (tojson | @base64)}]}')
  fault 'etcdctl *get *--prefix */instances/*' answer "${instances}"
  applied "${script}"
  assert_ran 'etcdctl .*get .*--prefix .*/instances/'
}
