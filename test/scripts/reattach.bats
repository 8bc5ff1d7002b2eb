#!/usr/bin/env bats
# Phase 6: a host that still has its entry and credentials keeps them, and its databases.
load case

@test "a reattached host votes again, its old etcd is kept, and its databases are untouched" {
  build_world "${three}"
  data_tree host-2 | grep instances >"${BATS_TEST_TMPDIR}/instances"
  world_after "${reattach}"
  assert_voters host-1 host-2
  assert [ -f "$(run_dir host-2)/before/etcd/member/snap/db" ]
  data_tree host-2 | grep instances | diff "${BATS_TEST_TMPDIR}/instances" -
  assert_file_contains "$(data_path host-2 plan-recovery/log)" 'with two voting members, stopping either loses quorum'
  already_done "${reattach}"
}

@test "the configuration keeps its owner and mode" {
  local config
  world_before "${reattach}"
  config=$(data_path host-2 generated.config.json)
  chown 1001:1002 "${config}" || skip 'no other users here'
  chmod 0640 "${config}"
  killed_at 'mv -T -- */config generated.config.json' "${reattach}"
  applied "${reattach}"
  assert_equal "$(stat -c '%u:%g %a' "${config}")" '1001:1002 640'
}

@test "a host waits while another one is joining, and never removes that learner" {
  world_before "${reattach}"
  add_member "$(get_state current)" 3 started true
  refused 75 'another server is still joining: host-3' "${reattach}"
}

@test "a host whose name only starts like a voter's is not taken for that voter" {
  world_before "${reattach}"
  add_member "$(get_state current)" 22
  allowed "${reattach}"
  assert_output --partial 'move its etcd/'
}

@test "a host that has lost only etcd/ is reattached" {
  world_before "${reattach}"
  rm -r -- "$(data_path host-2 etcd)"
  applied "${reattach}"
  assert_voters host-1 host-2
}
