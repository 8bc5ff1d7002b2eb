#!/usr/bin/env bats
# Quorum is lost only if too few voters can run. A missing, late or refused answer proves nothing.
load ../scripts/case

# bats test_tags=quick
@test "a cluster with a leader is refused" {
  WORLD_INTACT=yes build_world "${three}"
  refused 78 'has a leader: quorum is not lost' "${prepare}"
}

# The only change is to record that leader, which is evidence of a partition.
assert_leader_found() {
  fails 78 'host-2 has a leader: quorum is not lost' "${prepare}" --fenced host-3
  assert_equal "$(changes)" $'mkdir -p -- plan-recovery\nmv -T -- plan-recovery/leader-seen.new plan-recovery/leader-seen'
}

@test "a leader on the other side of a partition is found" {
  build_world "${three}"
  set_control_plane host-2 intact
  assert_leader_found
}

@test "a serving API counts as a leader, even if its etcd does not answer" {
  build_world "${three}"
  set_control_plane host-2 intact
  fault 'curl *192.168.104.2:2379/health*' hang
  assert_leader_found
}

# bats test_tags=quick
@test "a leaderless majority is refused, because it can elect a leader" {
  build_world "${three}"
  set_control_plane host-2 stuck
  set_control_plane host-3 stuck
  refused 78 '3 of 3 voting members can run, 2 required' "${prepare}"
  assert_output --partial 'quorum is not lost'
}

@test "a host that is running counts, even if --fenced names it" {
  build_world "${three}"
  set_control_plane host-2 stuck
  refused_with 78 '2 of 3 voting members can run' "${prepare}" "${fenced[@]}"
}

@test "a serving cluster whose health checks time out is refused" {
  WORLD_INTACT=yes build_world "${three}"
  fault 'curl *192.168.104.*:2379/health*' hang
  refused 78 'has a leader: quorum is not lost' "${prepare}"
}

# bats test_tags=quick
@test "unreachable servers must be confirmed as fenced" {
  build_world "${three}"
  refused_with 78 'host-2 is not confirmed as fenced' "${prepare}"
  assert_output --partial 'add --fenced host-2,host-3'
  refused_with 78 'host-3 is not confirmed as fenced' "${prepare}" --fenced host-2
  allowed "${prepare}"
  assert_output --partial 'unless you add --fenced host-2,host-3'
}

@test "fencing can be confirmed by typing the host names" {
  build_world "${three}"
  printf 'host-2\nhost-3\n' >"${BATS_TEST_TMPDIR}/typed"
  WORLD_INPUT="${BATS_TEST_TMPDIR}/typed" applied "${prepare}"
  assert_output --partial 'Quorum lost: 1 of 3 voting members can run'
}

@test "a refused connection does not prove that a host is off" {
  build_world "${three}"
  set_control_plane host-2 off
  in_world elect_swarm_leader
  refused_with 78 'host-2 is not confirmed as fenced' "${prepare}" --fenced host-3
}

@test "--fenced accepts only the other servers" {
  build_world "${three}"
  refused_with 64 'host-9, which is not one of the other servers' "${prepare}" --fenced host-2,host-9
  refused_with 64 'host-1, which is not one of the other servers' "${prepare}" --fenced host-1
}

@test "--fenced can be repeated" {
  build_world "${three}"
  allowed "${prepare}" --fenced host-2 --fenced host-3
  refute_output --partial 'asked to confirm'
}

@test "a member that restarted without a leader is read at its peer port" {
  build_world "${three}"
  set_state host/host-1/mute waits
  allowed "${prepare}" "${fenced[@]}" --verbose
  assert_output --partial 'host-1: running, revision 4321'
}

# bats test_tags=exhaustive
@test "neither a stalled member nor a sole voter counts as leaderless" {
  build_world "${three}"
  set_state host/host-1/mute yes
  refused 75 'host-1 accepts connections but does not answer' "${prepare}"
  set_state host/host-1/mute waits
  sed -i 1q "${WORLD}/state/members/old"
  refused 78 '1 of 1 voting members can run' "${prepare}"
}

@test "a running service that is silent on the inventory's ports is refused" {
  build_world "${three}"
  set_state host/host-1/cp off
  refused 75 'does not answer on the ports in the inventory' "${prepare}"
  assert_fix "docker kill $(get_state host/host-1/container | cut -c 1-12)"
  set_state host/host-1/swarm manager
  refused 75 'does not answer on the ports in the inventory' "${prepare}"
  assert_fix 'docker service scale --detach control-plane_host-1=0'
}

@test "an alarm does not hide whether there is a leader" {
  build_world "${three}"
  allowed "${prepare}" "${fenced[@]}"
  assert_ran 'curl .*/health.*exclude=NOSPACE.*exclude=CORRUPT'
}

@test "a Swarm that has a majority of other managers is not revived" {
  build_world "${three}"
  set_state host/host-1/swarm manager
  set_state more-managers '192.168.104.7:2377 192.168.104.8:2377'
  applied "${prepare}" "${fenced[@]}"
  assert_not_ran 'docker swarm init'
}

@test "a Swarm without a majority is revived, even while Docker still answers" {
  build_world "${three}"
  fault 'docker node ls --quiet' answer nd1xhost1 3
  applied "${prepare}" "${fenced[@]}"
  assert_ran 'docker swarm init --force-new-cluster'
}

@test "a Swarm whose managers are up and have a leader is not revived" {
  build_world "${three}"
  for host in host-1 host-2 host-3; do
    set_state "host/${host}/power" on
    set_state "host/${host}/swarm" manager
  done
  applied "${prepare}" "${fenced[@]}"
  assert_not_ran 'docker swarm init'
}

@test "a Swarm whose managers are up but have no leader is waited for" {
  build_world "${three}"
  for host in host-2 host-3; do
    set_state "host/${host}/power" on
    set_state "host/${host}/swarm" leaderless
  done
  refused 75 '2 of the 2 other managers up' "${prepare}"
}

@test "a Swarm with exactly half of its managers has lost quorum" {
  build_world "${three}"
  set_state host/host-1/swarm manager
  set_state more-managers 192.168.104.7:2377
  allowed "${prepare}" "${fenced[@]}"
  assert_output --partial 'Force a new Swarm cluster'
}

@test "a leaderless member that does not list its voters is inconclusive" {
  build_world "${three}"
  fault 'curl */members' answer '[]'
  refused 75 'host-1 accepts connections but does not answer' "${prepare}"
}

@test "etcd's member list counts, not the inventory's servers" {
  build_world "${three}"
  set_control_plane host-2 stuck
  sed -i '/|host-2|/s/false$/true/' "${WORLD}/state/members/old"
  set_state host/host-1/swarm manager
  allowed "${prepare}" --fenced host-3
  assert_output --partial '1 of 2 voting members can run, 2 required'
}

@test "a stopped member that would complete a majority is not recovered" {
  build_world "${three}"
  stop_container host-1
  set_control_plane host-2 stuck
  refused 78 '2 of 3 voting members can run' "${prepare}"
}

# bats test_tags=quick
@test "a voter that the inventory lacks does not count as dead" {
  build_world "${three}"
  add_member old 22
  refused 78 'host-22 is a server of this cluster' "${prepare}"
  # With no member running, only the stored host entries can tell.
  stop_container host-1
  set_state record/host-22 server
  fails 78 'host-22 is a server of this cluster' "${prepare}" "${fenced[@]}"
  assert_not_ran 'M host-1 docker'
}

# bats test_tags=exhaustive
@test "the servers are probed again after the operator has answered" {
  build_world "${three}"
  printf 'host-2\nhost-3\n' >"${BATS_TEST_TMPDIR}/typed"
  fault 'stat -f -c *' run 'put host/host-2/power on; put host/host-2/cp stuck; elect_swarm_leader' 1
  WORLD_INPUT="${BATS_TEST_TMPDIR}/typed" fails 78 '2 of 3 voting members can run' "${prepare}"
  assert_equal "$(changes)" ''
  set_control_plane host-2 uninitialised
  fault 'stat -f -c *' run 'switched_off host-2' 1
  echo host-3 >"${BATS_TEST_TMPDIR}/typed"
  WORLD_INPUT="${BATS_TEST_TMPDIR}/typed" fails 75 'host-2 was uninitialized, and is now unreachable' "${prepare}"
  assert_equal "$(changes)" ''
}

@test "phase 4 does not start next to an old majority that is leaderless or stalled" {
  local host
  world_before "${start}"
  for host in host-2 host-3; do set_control_plane "${host}" stuck; done
  refused 78 'host-2 host-3 can elect a leader' "${start}"
  for host in host-2 host-3; do set_state "host/${host}/mute" yes; done
  refused 75 'host-2 accepts connections but does not answer' "${start}"
}

# bats test_tags=exhaustive
@test "only a phase that exposes the restored data waits for a lost packet" {
  local host
  world_after "${prepare}"
  for host in host-2 host-3; do set_control_plane "${host}" stuck; done
  refused 78 'host-2 host-3 can elect a leader' "${restore}"
  for host in host-2 host-3; do set_state "host/${host}/lossy" yes; done
  applied "${restore}"
  applied "${rewrite}"
  refused 78 'host-2 host-3 can elect a leader' "${start}"
}

# bats test_tags=exhaustive
@test "phase 3 waits for a lost packet if it is to let old clients log in" {
  local host
  world_after "${prepare}"
  applied "${prepare}" "${fenced[@]}" # the Swarm now has a leader, so containers may have kept running
  applied "${restore}"
  for host in host-2 host-3; do
    set_control_plane "${host}" stuck
    set_state "host/${host}/lossy" yes
  done
  refused 78 'host-2 host-3 can elect a leader' "${rewrite}"
}

@test "phase 1 stops nothing if quorum returns while it saves the snapshot" {
  build_world "${three}"
  fault 'etcdutl snapshot restore*' run 'put host/host-1/cp intact' 1
  fails 78 'host-1 has an etcd leader again: quorum is not lost' "${prepare}" "${fenced[@]}"
  assert_not_ran 'M host-1 docker'
}

@test "phase 1 stops nothing if a fenced server returns, and this host's etcd is too slow to report its leader" {
  build_world "${three}"
  local slow_health='printf "%s\n" "curl *192.168.104.1:2379/health*" slow 3 1 >"${WORLD}/faults/9-1"'
  fault 'etcdutl snapshot restore*' run "put host/host-2/power on; put host/host-2/cp intact; ${slow_health}" 1
  fails 75 'a fenced server is listening at https://192.168.104.2:2380' "${prepare}" "${fenced[@]}"
  assert_not_ran 'M host-1 docker'
}

# bats test_tags=exhaustive
@test "if the old cluster could run again, the advice covers the service that phase 1 has stopped" {
  world_after "${prepare}"
  set_control_plane host-2 stuck
  refused 78 '2 of 3 voting members can run' "${prepare}"
  assert_fix 'roll back with rollback.sh'
  applied "${undo}"
  set_control_plane host-2 stuck
  refused 78 '2 of 3 voting members can run' "${prepare}"
  assert_fix 'docker service scale --detach control-plane_host-1=1'
}

@test "phase 1 also notices a leader if this host's member starts while the snapshot is saved" {
  build_world "${three}"
  stop_container host-1
  fault 'etcdutl snapshot restore*' run 'put host/host-1/cp intact' 1
  fails 78 'host-1 has an etcd leader again: quorum is not lost' "${prepare}" "${fenced[@]}"
  assert_not_ran 'M host-1 docker'
}
