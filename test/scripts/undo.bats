#!/usr/bin/env bats
# Rollback: the original data is back in place, and what it replaces is kept. hazards/power-cut.bats interrupts it.
load case

undo_host_2="${three}/rollback.sh@host-2"

# roll_back_after SCRIPT [OPTION...]: data and services are as they were, and the plan can start over.
roll_back_after() {
  local settings
  build_world "${three}"
  save_data_tree host-1
  settings=$(get_swarm_settings)
  world_after "$1"
  applied "${undo}" "${@:2}"
  assert_same_data_tree host-1
  assert_equal "$(get_swarm_settings)" "${settings}"
  assert_equal "$(sort -u "${WORLD}"/state/service/*/scale)" 0
  already_done "${undo}"
  refused 78 'was rolled back' "${restore}"
  recovered host-1 'Next: host-2/6-reattach.sh' "${fenced[@]}"
}

# A host that no recovery has changed cannot tell whether the restored cluster is running elsewhere.
nothing_to_roll_back() {
  clear_journal
  applied "$1"
  assert_line --index -1 --regexp 'Nothing to roll back: .* on another server, roll it back there'
  assert_equal "$(changes)" ''
}

@test "rollback after phase 1" { roll_back_after "${prepare}"; }
# bats test_tags=exhaustive
@test "rollback after phase 2" { roll_back_after "${restore}"; }
# bats test_tags=exhaustive
@test "rollback after phase 3" { roll_back_after "${rewrite}"; }
@test "rollback after phase 4" { roll_back_after "${start}" --drop-writes-since-restore; }

@test "after a rollback, the old cluster can start again" {
  local host
  world_before "${reattach}"
  applied "${undo}" --drop-writes-since-restore
  nothing_to_roll_back "${undo_host_2}"
  for host in host-1 host-2; do in_world scale_service "control-plane_${host}" 1; done
  in_world schedule_tasks
  settle
  assert_equal "$(get_state host/host-1/cp) $(get_state host/host-2/cp)" 'intact intact'
}

@test "after phase 4, a rollback needs consent to lose writes" {
  world_after "${start}"
  refused 78 'the restored cluster may have accepted writes' "${undo}"
}

@test "without a recovery, there is nothing to roll back" {
  build_world "${three}"
  nothing_to_roll_back "${undo}"
}

# bats test_tags=exhaustive
@test "a rollback does not ask for a Swarm that phase 1 has not revived yet" {
  build_world "${three}"
  killed_at 'docker swarm init*' "${prepare}" "${fenced[@]}"
  nothing_to_roll_back "${undo}"
  recovered host-1 'Next: host-2/6-reattach.sh' "${fenced[@]}"
}

@test "a rollback is refused for another incident, changed original data or a superseded recovery" {
  world_after "${restore}"
  refused_with 78 'the latest recovery is number 1, not 7' "${undo}" --incident 7
  rm -- "$(run_dir host-1)/before/etcd/member/wal"/*
  refused 78 'has changed since it was set aside' "${undo}"
  echo 'superseded 1' >>"$(run_dir host-1)/steps"
  refused 78 'a later recovery has superseded' "${undo}"
}

@test "a rollback does not begin while the Swarm has no leader" {
  world_after "${restore}"
  set_state host/host-1/swarm leaderless
  refused 75 'leader' "${undo}"
  assert_fix 'docker swarm init --force-new-cluster'
}

@test "a rollback is refused once another server votes, however busy the members are" {
  world_after "${reattach}"
  fault 'etcdctl *' hang
  fault 'curl *:2379/*' hang
  refused_with 78 'several voting members: host-1,host-2' "${undo}" --drop-writes-since-restore
  refused_with 78 'host-2 is a voting member' "${undo_host_2}" --drop-writes-since-restore
  fault 'curl */members' hang
  refused_with 75 'does not list its members' "${undo}" --drop-writes-since-restore
  refused_with 75 'does not list its members' "${undo_host_2}" --drop-writes-since-restore
}

@test "a leaderless member of the old cluster does not prevent a rollback" {
  world_after "${start}"
  set_control_plane host-2 stuck
  applied "${undo}" --drop-writes-since-restore
}

@test "long after a recovery, a rollback does not replace the last survivor's data unasked" {
  world_after "${verify}"
  lose_hosts host-1 host-3
  refused 78 'host-2 is a voting member' "${undo_host_2}"
  reboot_host host-2
  refused 78 'the restored cluster may have accepted writes' "${undo_host_2}"
}

@test "a voter that joined without an old etcd/ is not rolled back" {
  world_before "${join}"
  rm -r -- "$(data_path host-2 etcd)"
  applied "${join}"
  refused 78 'host-2 is a voting member' "${undo_host_2}"
}

# bats test_tags=exhaustive
@test "a client host's new credentials are replaced only with consent, and only once it is stopped" {
  local script='guide-rejoin/rollback.sh@host-4'
  build_world guide-rejoin
  save_data_tree host-4
  world_after guide-rejoin/host-1/7-join-client.sh:host-4
  refused 78 'may have accepted writes' "${script}"
  refused_with 78 'this machine cannot scale it down' "${script}" --drop-writes-since-restore
  in_world scale_service control-plane_host-4 0
  stop_container host-4
  applied "${script}" --drop-writes-since-restore
  # Its instances were dropped from their databases, so they stay set aside.
  mv -- "$(data_path host-4 instances)"/.before-*/db-1 "$(data_path host-4 instances)"
  rmdir -- "$(data_path host-4 instances)"/.before-*
  assert_same_data_tree host-4
}

# bats test_tags=exhaustive
@test "a host that was cleared but never rejoined gets its data back, and can be reattached later" {
  world_before "${reattach}"
  save_data_tree host-2
  killed_at 'mkdir -p -- */joined/*' "${reattach}"
  killed_at 'mv -T -- */before/generated.config.json *' "${undo_host_2}"
  refused 78 'a rollback was interrupted' "${reattach}"
  refused 78 'a rollback was interrupted' "${join}"
  applied "${undo_host_2}"
  assert_same_data_tree host-2
  assert_equal "$(in_world scale_of host-2)" 0
  applied "${reattach}"
  assert_voters host-1 host-2
}

@test "after a rollback on a Swarm worker, its old data does not start" {
  world_before "${reattach}"
  set_state host/host-2/join-fails 1
  fails 75 'host-2 did not join' "${reattach}"
  set_state host/host-2/swarm worker
  applied "${undo_host_2}"
  assert_equal "$(get_revision "$(data_path host-2 etcd/member/snap/db)")" 4321
  assert_equal "$(get_state host/host-2/cp)" off
}

@test "phase 1 does not start on top of an interrupted rollback" {
  world_after "${restore}"
  killed_at 'mv -T -- */before/certificates *' "${undo}"
  refused 78 'a rollback was interrupted' "${prepare}"
}
