#!/usr/bin/env bats
# Too little disk space, before a script starts or while it runs.
load ../scripts/case

@test "phase 1 checks the free space before it stops anything" {
  build_world "${three}"
  set_state free 100000
  refused 78 'MiB free' "${prepare}"
}

# bats test_tags=exhaustive
@test "a disk that fills up in phase 1 is reported, and the next run continues" {
  build_world "${three}"
  options_for "${prepare}"
  fault 'cp -a * etcd *' fail "1 cp: error writing 'db': No space left on device" 1
  run_script "${prepare}" --apply "${OPTIONS_FOR[@]}"
  assert_refuses 1 'No space left on device'
  assert_fix 'then run this script again'
  fault 'mv *saving.db' fail '1 mv: No space left on device' 1
  run_script "${prepare}" --apply "${OPTIONS_FOR[@]}"
  assert_refuses 1 'No space left on device'
  assert [ ! -e "$(run_dir host-1)/snapshot.db" ]
  assert_sound
  applied "${prepare}" "${OPTIONS_FOR[@]}"
}

@test "the database of a temporary etcd that has died is not taken for a snapshot" {
  build_world "${three}"
  options_for "${prepare}"
  # shellcheck disable=SC2016 # the fake expands it
  fault 'etcdctl *get plan-recovery' run 'cd "${WORLD}/processes" && kill -KILL *; exit 0' 1
  run_script "${prepare}" --apply "${OPTIONS_FOR[@]}"
  assert_refuses 75 'did not shut down cleanly: status 137'
  assert [ ! -e "$(run_dir host-1)/snapshot.db" ]
  applied "${prepare}" "${OPTIONS_FOR[@]}"
}

@test "a disk that fills up in phase 2 is reported even without a log, and etcd/ stays in place" {
  world_before_full_restore
  rm -- "$(here plan-recovery/log)"
  ln -s /dev/full "$(here plan-recovery/log)"
  fault 'etcdutl snapshot restore*' fail '1 Error: write: no space left on device' 1
  run_script "${restore}" --apply
  assert_refuses 1 'no space left on device'
  assert [ -e "$(here etcd/member/snap/db)" ]
  rm -- "$(here plan-recovery/log)"
  applied "${restore}"
}

@test "backups never take the space that a recovery would need" {
  WORLD_INTACT=yes build_world "${three}"
  set_state free 100000
  refused 78 'MiB free' "${three}/before/backup.sh@host-1"
}

@test "a database at its quota is defragmented, however long that takes, and its alarm is disarmed" {
  world_before "${rewrite}"
  set_state alarms 'memberID:10276657743932975437 alarm:NOSPACE'
  fault 'etcdctl *defrag*' slow 1700
  applied "${rewrite}"
  assert_order 'etcdctl .*defrag' 'etcdctl .*alarm disarm'
}
