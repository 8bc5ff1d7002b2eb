#!/usr/bin/env bats
# Checks that many scripts share. Each script must make them itself, because an operator can run any of them directly.
load ../scripts/case

# Each of these breaks one precondition on HOST, and expects the script to refuse.

check_address() {
  set_state "host/${HOST}/addresses" 192.168.104.99
  refused 78 "does not have ${HOST}'s address" "$1"
}

check_credentials() {
  sed -i "s/host-${HOST}/&0/" "$(data_path "${HOST}" generated.config.json)"
  refused 78 "belongs to etcd user host-${HOST}0" "$1"
}

check_tool() {
  uninstall "$1"
  refused 69 "$1 is not installed" "$2"
}

check_etcd() { check_tool etcd "$1"; }
check_etcdctl() { check_tool etcdctl "$1"; }
check_etcdutl() { check_tool etcdutl "$1"; }

check_symlink() {
  mkdir -p "$(data_path "${HOST}" certificates)"
  ln -s /etc/group "$(data_path "${HOST}" certificates/link)"
  refused 78 'symlink or mount point at: certificates/link' "$1"
}

check_mounted_instance() {
  mkdir -p "$(data_path "${HOST}" instances/db-1)" "${WORLD}/volume"
  echo "${WORLD}/volume /${data}/instances/db-1" >"${WORLD}/mounts"
  refused 78 'contains a dropped database instance, and is a mount point' "$1"
}

check_port() {
  set_state "host/${HOST}/ended-container" c0ffee0
  set_state "host/${HOST}/really-port" 3001
  refused 78 'serves its API on port 3001' "$1"
}

check_clock() {
  set_state clock-gap 3600
  refused 78 'the clocks of' "$1"
}

check_api_certificate() {
  rm -- "${WORLD}/disk/${HOST}/etc/pgedge/api/client.key"
  refused 78 '/etc/pgedge/api/client.key' "$1"
}

check_recovery_id() {
  set_state "recovered/$(get_state current)" other-host-1-000000000000-1.5eed
  refused 78 'was not restored with this bundle' "$1"
}

check_reboot() {
  reboot_host "${HOST}"
  refused 78 'has rebooted since phase 1' "$1"
}

check_other_leader() {
  set_control_plane host-2 intact
  refused 78 'host-2 has a leader: continuing would cause split brain' "$1"
}

check_silent_survivor() {
  stop_container eu-2
  in_world mark_node eu-2 down
  refused 75 'eu-2 was running in phase 1 and no longer answers' "$1"
}

check_all() {
  local script="$1" precondition
  for precondition in "${@:2}"; do
    world_before "${script}"
    find_script "${script}"
    "check_${precondition}" "${script}"
  done
}

while read -ra row; do
  bats_test_function --description "${row[0]} checks: ${row[*]:1}" -- check_all "${row[@]}"
done <<CASES
${restore} credentials etcdutl other_leader
${rewrite} address etcd reboot other_leader
${start} etcdctl reboot other_leader
${reattach} address credentials etcdctl port recovery_id
${join} address etcdctl symlink port clock mounted_instance
${verify} address
${five}/eu-1/1-prepare.sh api_certificate
${five}/eu-1/2-restore.sh silent_survivor
${five}/eu-1/3-rewrite.sh silent_survivor
${five}/eu-1/4-start.sh silent_survivor
${five}/eu-2/6-reattach.sh api_certificate
guide-rejoin/host-1/7-start-clients.sh address recovery_id
guide-rejoin/host-4/7-clear.sh address symlink clock
guide-rejoin/host-1/7-join-client.sh:host-4 address recovery_id
systemd/host-4/7-restart.sh address credentials etcdctl clock recovery_id
CASES

@test "the scripts for new machines check for the API certificates first" {
  local script
  build_world "${five}"
  for script in eu-4/6-join.sh {eu-worker-1/7-clear,eu-worker-2/7-enter-swarm}.sh; do
    find_script "${five}/${script}"
    check_api_certificate "${five}/${script}"
  done
  check_address "${five}/${script}"
}

@test "a rollback checks the machine and the data directory" {
  world_after "${restore}"
  find_script "${undo}"
  check_symlink "${undo}"
  set_state host/host-1/addresses 192.168.104.99
  refused 78 'matches no host in this bundle' "${undo}"
}

@test "under systemd, a client host's configuration is checked before it is cleared" {
  world_after systemd/host-1/4-start.sh
  rm -- "${WORLD}/state/record/host-4"
  sed -i 's/"client"/"server"/' "${WORLD}/disk/host-4$(get_state config-file)"
  refused 78 'etcd_mode is server' systemd/host-4/7-clear.sh
}
