#!/usr/bin/env bats
# A lost host comes back: it must rejoin only the restored cluster, and never start with its old data.
load ../scripts/case

@test "no host is cleared or removed in a cluster that never lost quorum" {
  WORLD_INTACT=yes build_world "${three}"
  refused 78 'was not restored with this bundle' "${reattach}"
  refused 78 'was not restored with this bundle' "${remove}"
  refused 78 'was not restored with this bundle' "${verify}"
}

@test "a removed host is told how to join as a new one" {
  world_before "${reattach}"
  rm -- "${WORLD}/state/record/host-2"
  refused 78 'the cluster has no host record for host-2' "${reattach}"
  assert_fix host-2/6-join.sh
  rm -- "${WORLD}"/state/users/*/host-host-2
  refused 78 'password: authentication failed' "${reattach}"
  assert_fix 'recover.sh --replace host-2'
}

@test "hosts that are powered on during the recovery do not start with their old data" {
  local script
  world_after "${prepare}"
  switch_on host-2
  switch_on host-3
  for script in host-1/{2-restore,3-rewrite,4-start} host-{2,3}/6-reattach host-1/8-verify; do
    apply_script "${script}.sh"
    assert_sound
  done
  assert_equal "$(members_now | wc -l)" 3
}

@test "a host that is powered on after phase 4 is gated until its script has run" {
  world_before "${reattach}"
  assert_equal "$(<"${WORLD}/state/service/control-plane_host-2/task-state")" rejected
  assert_equal "$(<"${WORLD}/state/host/host-2/cp")" off
  applied "${reattach}"
}

# bats test_tags=exhaustive
@test "a Docker that starts no container is reported" {
  world_before "${reattach}"
  fault 'docker ps --quiet*' answer ''
  fails 75 'no container' "${reattach}"
  assert_fix 'systemctl restart docker'
  clear_faults
  applied "${reattach}"
}

# bats test_tags=exhaustive
@test "a failed reattachment can be repeated" {
  world_before "${reattach}"
  set_state host/host-2/join-fails 1
  fails 75 'host-2 did not join' "${reattach}"
  applied "${reattach}"
  assert_equal "$(members_now | wc -l)" 2
}

@test "a learner from an earlier attempt is removed first" {
  world_before "${reattach}"
  in_world add_member "$(get_state current)" host-2
  sed -i '/host-2/s/started/unstarted/; /host-2/s/false$/true/' "${WORLD}/state/members/$(get_state current)"
  applied "${reattach}"
  assert_ran 'etcdctl .*member remove'
  assert_equal "$(members_now | wc -l)" 2
}

@test "a host that already votes with another disk is refused" {
  world_before "${reattach}"
  in_world add_member "$(get_state current)" host-2
  refused 78 'but it joined with a different disk' "${reattach}"
}

@test "a host that cannot reach the restored etcd is told to retry, not to remove itself" {
  world_before "${reattach}"
  fault 'etcdctl *' hang
  refused 75 'does not answer' "${reattach}"
  refute_output --regexp 'remove|--replace'
}

@test "reattaching next to a running old cluster reports the split brain and its data loss" {
  world_before "${reattach}"
  set_control_plane host-3 intact
  allowed "${reattach}"
  assert_output --partial 'split brain: host-3 is serving the old cluster'
  assert_output --partial 'Data loss: '
}
