#!/usr/bin/env bats
# Phases 6 and 7: a removed host or a new machine joins as a new host.
load case

# bats test_tags=exhaustive
@test "a host that is still registered cannot join as a new one" {
  world_before "${reattach}"
  refused 78 'the cluster still has a host record for host-2' "${join}"
  world_after guide-rejoin/host-1/4-start.sh
  set_control_plane host-4 off
  refused 78 'the cluster still has a host record for host-4' guide-rejoin/host-4/7-clear.sh
  refused 78 'the cluster still has a host record for host-4' guide-rejoin/host-1/7-join-client.sh:host-4
}

@test "a decision that an interrupted removal has left is ended by its rerun, or by the replacement" {
  local record script
  world_before "${join}"
  record="${WORLD}/state/keys/$(get_state current)/plan-recovery%incident"
  for script in "${remove}" "${join}"; do
    echo 'open host-2=replace' >"${record}"
    applied "${script}"
    assert_equal "$(<"${record}")" open
  done
}

@test "a failed join is reported, and can be repeated" {
  world_before "${join}"
  fault 'curl */join-token' hang '' 1
  fails 75 'returned no join token' "${join}"
  add_member "$(get_state current)" 3 started true
  fails 75 'too many learner members' "${join}"
  sed -i /host-3/d "${WORLD}/state/members/$(get_state current)"
  applied "${join}"
  assert_voters host-1 host-2
  assert_equal "$(get_revision "$(run_dir host-2)/before/etcd/member/snap/db")" 4321
}

@test "a host that votes, or may vote, but has not registered yet is not stopped" {
  world_after "${join}"
  erase_step host-2 join
  rm -- "${WORLD}/state/record/host-2"
  refused 75 'host-2 is already a voting member' "${join}"
  fault 'etcdctl *member list' hang
  fault 'curl */members' hang
  refused 75 'could not tell whether host-2 is already a voting member' "${join}"
}

# bats test_tags=exhaustive
@test "a client host that is down is named, and is no longer waited for once it has been removed" {
  local clients='guide-rejoin/host-1/7-start-clients.sh'
  world_before "${clients}"
  set_state users/"$(get_state current)"/host-host-4 another-password
  set_state host/host-4/cp failing
  set_state host/host-4/seen 0
  fails 75 'host-4 is unreachable' "${clients}"
  switch_off host-4
  fails 75 'host-4 is not a ready node' "${clients}"
  assert_fix 'Only if the host is lost for good'
  applied guide-rejoin/host-1/5-remove.sh:host-4
  already_done "${clients}"
}

# bats test_tags=exhaustive
@test "systemd: a removed host disables its old Patroni and service units before it joins" {
  local script unit="${WORLD}/disk/host-2/etc/systemd/system/patroni-app-n2.service"
  script='systemd/host-2/6-join.sh'
  world_before "${script}"
  mkdir -p "${unit%/*}" "$(data_path host-2 17/app-n2/data)"
  echo "ExecStart=/usr/bin/patroni $(get_state host/host-2/data)/17/app-n2/configs/patroni.yaml" >"${unit}"
  echo 'ServiceInstanceID=app-mcp-host-2' >"${unit%/*}/mcp-app-mcp-host-2.service"
  echo '[Service]' >"${unit%/*}/mcp-of-the-user.service"
  applied "${script}"
  assert_regex "$(changes)" 'systemctl disable --now mcp-app-mcp-host-2.service'
  refute_regex "$(changes)" 'mcp-of-the-user'
  assert_regex "$(changes)" 'systemctl disable --now patroni-app-n2.service'
  assert [ ! -e "${unit}" ]
  assert [ -d "$(data_path host-2 17)"/.before-*/app-n2/data ]
}

@test "a removed host sets its old database instances aside before it joins" {
  world_before "${join}"
  applied "${join}"
  assert [ ! -e "$(data_path host-2 instances/db-1)" ]
  assert [ -f "$(data_path host-2 instances)"/.before-*/db-1/base ]
}

@test "a new machine warns if it has no room for the instances that its host had" {
  world_before "${join}"
  run_function "${join}" 'get_keys_below() {
    echo "{\"db1\": {\"size\": 1e15, \"hosts\": {\"host-2\": {\"instances\": [1, 2]}}}, \"db2\": {\"size\": 1e15}}"
  }
  check_disk_space_for_instances'
  assert_output --partial 'the databases of host-2 need 1907348633 MB'
}

# bats test_tags=exhaustive
@test "a new manager waits longer than usual for the Swarm to accept a change" {
  world_after "${start}"
  recovered host-1 'Log in to host-2' --replace host-2,host-3
  replace_machine host-2
  fault 'docker service update *--constraint-add*' fail '1 rpc error: code = DeadlineExceeded' 50
  recovered host-2 'Log in to host-3' --swarm-token-file /root/manager-token
  assert_line --partial 'Retrying docker service update for up to 600 s'
}

@test "a server that has joined with a worker's token is told how to become a manager" {
  world_before "${join}"
  replace_machine host-2
  fails 75 'has joined the Swarm as a worker' "${join}" --swarm-token-file /root/worker-token
  assert_fix 'docker node promote'
}

# bats test_tags=exhaustive
@test "a missing image is named before the new machine needs it" {
  world_after "${start}"
  recovered host-1 'Log in to host-2' --replace host-2,host-3
  assert_output --partial 'first pull or load these images on a new machine'
  replace_machine host-2
  set_state host/host-2/no-image yes
  set_state registry no
  recover host-2 --yes --swarm-token-file /root/manager-token
  assert_refuses 75 'is not on this machine, and no registry serves it'
  set_state host/host-2/no-image no
  recovered host-2 'Log in to host-3' --swarm-token-file /root/manager-token
}

# bats test_tags=exhaustive
@test "a new machine whose image was loaded without its digest gets the tag, unless a registry has the digest" {
  world_after "${start}"
  recovered host-1 'Log in to host-2' --replace host-2,host-3
  set_state image "$(get_state image)@sha256:1d"
  replace_machine host-2
  replace_machine host-3
  set_state host/host-2/no-image digest
  set_state host/host-3/no-image digest
  set_state registry no
  recovered host-2 'Log in to host-3' --swarm-token-file /root/manager-token
  assert_ran 'docker service update .*--image [^@ ]* control-plane_host-2'
  set_state registry yes
  recovered host-3 'Log in to host-1' --swarm-token-file /root/manager-token
  assert_ran 'docker pull .*@sha256:1d'
  assert_not_ran '.*--image .*host-3'
}

# bats test_tags=exhaustive
@test "a new server never trades a digest for a tag that names no version" {
  local image
  world_after "${start}"
  recovered host-1 'Log in to host-2' --replace host-2,host-3
  replace_machine host-2
  set_state host/host-2/no-image digest
  set_state registry no
  for image in hub:5000/cp@sha256:1d hub:5000/cp:latest@sha256:1d; do
    set_state image "${image}"
    recover host-2 --yes --swarm-token-file /root/manager-token
    assert_refuses 75 'only its digest says which version it is'
    assert_fix '--image NAME:VERSION control-plane_host-2'
    assert_not_ran '.*--image '
  done
  set_state registry yes
  set_state host/host-2/no-image yes
  recovered host-2 'Log in to host-3' --swarm-token-file /root/manager-token
  assert_order 'docker pull hub:5000/cp:latest@sha256:1d' 'docker tag hub:5000/cp:latest@sha256:1d hub:5000/cp:latest'
}

clients='guide-rejoin/host-1/7-start-clients.sh'

# bats test_tags=exhaustive
@test "an old client host that is a new Swarm node keeps the digest that it has" {
  world_before "${clients}"
  set_state image "$(get_state image)@sha256:1d"
  set_state registry no
  in_world leave_swarm host-4
  in_world add_node host-4 worker
  applied "${clients}"
  assert_output --partial 'starts only if host-4 has that digest'
  assert_not_ran '.*--image '
}

# bats test_tags=exhaustive
@test "a client's former Swarm node is not removed if the confirmed screen did not name that" {
  local confirmed='OPTIONS[--apply]=yes; has_operator_confirmed_script() { :; }; exec 8<>"${SCRATCH}/summary"'
  world_before "${clients}"
  in_world leave_swarm host-4
  in_world add_node host-4 worker
  clear_journal
  run_function "${clients}" "${confirmed}; start_client_service host-4"
  assert_ended 75
  assert_output --partial 'changed since you confirmed: host-4 joins as a new node, which replaces its former node'
  assert_not_ran 'docker (node rm|service update)'
}

# move_new_client IMAGE moves the service of host-4, which the cluster no longer knows, to a new node.
move_new_client() {
  set_state image "$1"
  clear_journal
  run_function "${clients}" 'REGISTERED_HOSTS=host-1; move_client_service control-plane_host-4 nd1xhost4 host-4'
  assert_ended 0
}

@test "a new client host gets the tag only if that names a version, and no registry answers" {
  local image
  world_before "${clients}"
  set_state registry no
  for image in hub:5000/cp@sha256:1d cp:latest@sha256:1d; do
    move_new_client "${image}"
    assert_not_ran '.*--image '
  done
  fault 'curl *distribution*' answer 401
  move_new_client cp:v0.9.0@sha256:1d
  assert_not_ran '.*--image '
  clear_faults
  move_new_client cp:v0.9.0@sha256:1d
  assert_ran 'docker service update .*--image cp:v0.9.0 control-plane_host-4'
}
