#!/usr/bin/env bats
# Phase 1: saves a snapshot of this host's data, gives the Swarm a leader, and stops the old members.
load case

@test "phase 1 saves the latest revision before it stops anything, and leaves the data untouched" {
  build_world "${three}"
  save_data_tree host-1
  world_after "${prepare}"
  assert_same_data_tree host-1
  assert_equal "$(get_revision "$(run_dir host-1)/snapshot.db")" 4321
  assert_order 'etcdutl snapshot status' 'M host-1 docker'
  assert_equal "$(in_world scale_of host-1) $(in_world scale_of host-2) $(in_world scale_of host-3)" '0 0 0'
}

@test "phase 1 reports uncommitted log entries" {
  build_world "${three}"
  set_state uncommitted 3
  applied "${prepare}" "${fenced[@]}"
  assert_line --regexp 'At risk: .*revision 4321 .*log entries here: 3'
}

# salvage_fails STATUS MESSAGE: phase 1 gives up before it changes Docker, and leaves no copy behind.
salvage_fails() {
  fails "$1" "$2" "${prepare}" "${fenced[@]}"
  assert_not_ran 'M host-1 docker'
  refute has_step host-1 prepare
  assert [ ! -e "$(run_dir host-1)/copy" ]
  clear_faults
}

# bats test_tags=exhaustive
@test "damaged data is reported with etcd's error, and nothing is stopped" {
  build_world "${three}"
  save_data_tree host-1
  fault 'etcd --data-dir*' fail '2 panic: freepages: failed to get all reachable pages (page 7: multiple references)'
  salvage_fails 78 'failed to get all reachable pages'
  fault 'etcdutl snapshot status*' fail '1 Error: snapshot file integrity check failed'
  salvage_fails 78 'the snapshot of etcd/ is damaged'
  assert_same_data_tree host-1
  applied "${prepare}" "${fenced[@]}"
}

@test "a temporary etcd that is killed does not count as damaged data" {
  build_world "${three}"
  touch "$(here etcd/member/snap/1.snap)"
  fault 'etcd --data-dir*' fail '137 {"level":"info","msg":"saved snapshot"}'
  salvage_fails 75 'exited without reporting an error'
  assert_not_ran 'mv .*1.snap'
}

@test "an error of etcd that is not about its data does not count as damage" {
  build_world "${three}"
  fault 'etcd --data-dir*' fail '1 {"level":"fatal","msg":"surprise"}'
  salvage_fails 75 'the temporary etcd failed: surprise'
}

@test "data that rejects the configured password is refused" {
  build_world "${three}"
  set_state users/old/host-host-1 another-password
  salvage_fails 78 'does not accept the password'
}

@test "data that keeps changing is not salvaged" {
  build_world "${three}"
  fault 'cp -a * etcd *' run 'echo entry >>etcd/member/wal/1.wal'
  salvage_fails 75 'etcd/ kept changing'
}

# bats test_tags=exhaustive
@test "a write between the copy and the stop stops phase 1, and the next run includes it" {
  build_world "${three}"
  fault 'docker swarm init*' run 'give_etcd host-1 old 4400' 1
  fails 75 'etcd/ has advanced to revision 4400' "${prepare}" "${fenced[@]}"
  refused 78 'phase 1 has not finished' "${restore}"
  applied "${prepare}" "${fenced[@]}"
  assert_equal "$(get_revision "$(run_dir host-1)/snapshot.db")" 4400
  applied "${restore}"
  assert_equal "$(get_revision "$(here etcd/member/snap/db)")" 1000004400
}

@test "a database that is older than the newest raft snapshot is recovered from the log" {
  local raft_snapshot='etcd/member/snap/0000000000000002-00000000000f4242.snap'
  build_world "${three}"
  touch "$(here "${raft_snapshot}")"
  fault 'etcd --data-dir*' fail '2 panic: failed to recover v3 backend from snapshot' 1
  applied "${prepare}" "${fenced[@]}"
  assert_output --partial 'Retrying on the copied data without the Raft snapshot'
  assert [ -e "$(here "${raft_snapshot}")" ]
}

@test "phase 1 refuses while the temporary etcd's port is taken" {
  build_world "${three}"
  fault 'connect * 127.0.0.1 32379' fail '0 connected'
  refused 75 'the temporary etcd needs 127.0.0.1:32379' "${prepare}"
}

@test "after a reboot, a Swarm that is waiting for its lost managers is revived" {
  build_world "${three}"
  reboot_host host-1
  applied "${prepare}" "${fenced[@]}"
  assert_ran 'M host-1 docker swarm init --force-new-cluster'
}

# bats test_tags=exhaustive
@test "a Swarm that loses its leader again before phase 4 is revived by phase 1" {
  world_before "${start}"
  set_state host/host-1/swarm leaderless
  refused 75 'the Swarm has no leader' "${start}"
  assert_fix 'run host-1/1-prepare.sh again'
  applied "${prepare}" "${fenced[@]}"
  applied "${start}"
}

@test "a drained node is activated, so that phase 4 can start the service" {
  build_world "${three}"
  set_state node/nd1xhost1/availability drain
  applied "${prepare}" "${fenced[@]}"
  assert_equal "$(get_state node/nd1xhost1/availability)" active
}

@test "the snapshot is restored before the revival, so that databases are not down meanwhile" {
  world_after "${prepare}"
  assert_order 'etcdutl snapshot restore' 'docker swarm init --force-new-cluster'
  clear_journal
  applied "${restore}"
  assert_not_ran 'etcdutl snapshot restore'
}

@test "after a revival, Postgres is shut down before its container is killed" {
  build_world "${three}"
  applied "${prepare}" "${fenced[@]}"
  assert_order 'ss --kill .*2377' 'docker swarm init --force-new-cluster' 'docker service scale .*host-3=0' \
    'pg_ctl.*stop' 'docker kill postgres-host-1'
}

leaves_container_to_docker() {
  build_world "${three}"
  fault 'docker exec *pg_ctl*' "$@"
  applied "${prepare}" "${fenced[@]}"
  assert_ran 'pg_ctl'
  assert_not_ran 'docker kill postgres-'
}

while IFS='|' read -r situation action argument; do
  bats_test_function --description "a database container is not killed if ${situation}" -- \
    leaves_container_to_docker "${action}" "${argument}"
done <<'CASES'
Postgres is still shutting down|answer|pg_ctl: server is running
its image has no pg_ctl|fail|127 pg_ctl: not found
Docker does not answer|hang|
CASES

@test "the revival goes ahead if the manager's connections cannot be closed" {
  build_world "${three}"
  echo '{"ListenAddr":"[::]:12377"}' >"${WORLD}/disk/host-1/var/lib/docker/swarm/docker-state.json"
  fault 'ss *' fail '1 Operation not supported'
  applied "${prepare}" "${fenced[@]}"
  assert_order 'ss --kill .*:12377$' 'docker swarm init --force-new-cluster'
}

# bats test_tags=exhaustive
@test "databases are left alone while the Swarm has a leader" {
  world_after "${prepare}"
  clear_journal
  applied "${prepare}" "${fenced[@]}"
  assert_not_ran 'ss --kill|pg_ctl|docker kill postgres-'
}

# bats test_tags=exhaustive
@test "a restore that fails leaves the Swarm and its databases alone" {
  build_world "${three}"
  fault 'etcdutl snapshot restore*' fail '1 Error: no space left on device'
  salvage_fails 1 'no space left on device'
  applied "${prepare}" "${fenced[@]}"
}
