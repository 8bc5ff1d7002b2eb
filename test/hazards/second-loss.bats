#!/usr/bin/env bats
# Quorum is lost again. With the same bundle, each loss is a new recovery from the current data.
load ../scripts/case

# bats test_tags=exhaustive
@test "the same bundle recovers a second loss, and keeps what the first recovery set aside" {
  local script
  world_after "${verify}"
  lose_hosts host-2 host-3
  for script in $(list_scripts_before "${verify}") "${verify#*/}"; do
    apply_script "${script}"
    assert_line --partial 'Done. Next: '
  done
  assert_voters host-1 host-2 host-3
  assert_equal "$(get_revision "$(run_dir host-1 2)/snapshot.db")" 1000004321
  assert [ -e "$(run_dir host-2 2)/before/etcd" ]
  assert [ -e "$(run_dir host-2 1)/before/etcd" ]
  assert_sound
}

@test "a second loss before verification starts a new recovery" {
  world_after "${reattach}"
  lose_hosts host-2
  applied "${prepare}" "${fenced[@]}"
  assert_equal "$(get_revision "$(run_dir host-1 2)/snapshot.db")" 1000004321
}

@test "a decision about a lost host outlasts a second loss of quorum" {
  build_world "${three}"
  recovered host-1 'Log in to host-2' "${fenced[@]}" --retire host-3
  recovered host-2 'Log in to host-1'
  lose_hosts host-2
  type_on host-1 "${bundle}/recover.sh" return '' host-2 host-3 no
  assert_output --regexp 'host-2 .*\[return\].*host-3 .*\[retire\]'
  assert_line --regexp 'host-3 +must stay off\. '
}

# bats test_tags=exhaustive
@test "a loss after an interrupted phase 4 keeps the writes made since" {
  world_before "${start}"
  killed_at 'etcdctl *put plan-recovery *' "${start}"
  in_world write_to_clusters
  add_member "$(get_state current)" 2
  set_control_plane host-1 noquorum
  applied "${prepare}" "${fenced[@]}"
  assert_equal "$(get_revision "$(run_dir host-1 2)/snapshot.db")" 1000004322
}

@test "--incident must be the number of the current recovery" {
  world_before "${reattach}"
  refused_with 78 'the latest recovery is number 1, not 3' "${reattach}" --incident 3
  refused_with 78 'the latest recovery is number 1, not 3' "${start}" --incident 3
  allowed "${reattach}" --incident 1
}

# bats test_tags=exhaustive
@test "a recovery number that repeats is not taken for the earlier recovery" {
  world_after "${reattach}"
  lose_hosts host-2
  rm -r -- "$(here plan-recovery)"
  recovered host-1 'Log in to host-2' "${fenced[@]}"
  assert has_step host-1 started
  switch_on host-2
  assert_equal "$(get_state host/host-2/cp)" off
  applied "${reattach}"
  assert_voters host-1 host-2
  assert_equal "$(get_revision "$(run_dir host-2)/before/etcd/member/snap/db")" 1000004321
  assert_equal "$(get_revision "$(run_dir host-2)".earlier.*/before/etcd/member/snap/db)" 4321
}

@test "a rollback finds the current recovery, even if an earlier one has a higher number" {
  local earlier
  world_before "${reattach}"
  earlier="$(data_path host-2 plan-recovery)/$(basename "$(run_dir host-1)" -1)-2"
  mkdir -p "${earlier}/before"
  echo "${earlier##*/}.0123" >"${earlier}/id"
  save_data_tree host-2
  killed_at 'mkdir -p -- */joined/*' "${reattach}"
  applied "${three}/rollback.sh@host-2"
  assert_same_data_tree host-2
}

# bats test_tags=exhaustive
@test "a host that was reattached or joined can be the next recovery host" {
  local script
  for script in "${reattach}" "${join}"; do
    world_after "${script}"
    lose_hosts host-1 host-3
    allowed before-the-incident/host-2/1-prepare.sh --fenced host-1,host-3
  done
}

@test "a second loss uses the current data, not the inventory's snapshot again" {
  world_after total-loss/node-2/6-reattach.sh
  lose_hosts node-2
  applied total-loss/node-1/1-prepare.sh --fenced node-2,node-3
  assert_equal "$(get_revision "$(run_dir node-1 2)/snapshot.db")" 1000004000
}

# bats test_tags=exhaustive
@test "a second loss starts a new recovery even if the first one's gate was deleted" {
  world_after "${verify}"
  rm -r -- "$(here plan-recovery/joined)"
  lose_hosts host-2 host-3
  applied "${prepare}" "${fenced[@]}"
  assert_equal "$(get_revision "$(run_dir host-1 2)/snapshot.db")" 1000004321
}
