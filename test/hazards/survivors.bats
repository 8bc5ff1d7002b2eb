#!/usr/bin/env bats
# Seven servers with four lost: another survivor may have newer data than the recovery host.
load ../scripts/case

prepare='seven/host-1/1-prepare.sh'
fenced=(--fenced 'host-4,host-5,host-6,host-7')

setup() {
  compile_seven
  build_world seven
}

# bats test_tags=exhaustive
@test "a survivor with newer data is named, even if it has restarted without a leader" {
  set_state host/host-2/revision 5361
  refused 78 'host-2 has newer data: revision 5361, against 4321' "${prepare}"
  assert_fix 'recover on host-2'
  set_control_plane host-2 stuck
  refused 78 'host-2 has newer data: revision 5361, against 4321' "${prepare}"
}

@test "revisions above a billion are compared exactly" {
  set_state host/host-1/revision 1000004321
  set_state host/host-3/revision 1000004322
  refused 78 'host-3 has newer data: revision 1000004322' "${prepare}"
}

@test "an unreadable revision does not count as 0" {
  set_state host/host-2/revision none
  refused 75 'could not read the revision of host-2' "${prepare}"
}

@test "a stopped recovery host compares its snapshot before it changes Docker" {
  stop_container host-1
  set_state host/host-2/revision 5361
  save_data_tree host-1
  fails 78 'host-2 has newer data' "${prepare}" "${fenced[@]}"
  assert_not_ran 'M host-1 docker'
  assert_same_data_tree host-1
  refute has_step host-1 prepare
}

@test "survivors with the same or older data are no obstacle" {
  set_state host/host-2/revision 4000
  allowed "${prepare}" "${fenced[@]}"
  assert_output --partial '3 of 7 voting members can run, 4 required'
}

@test "a fenced host that returns with newer data stops the next phase" {
  world_before "${start}"
  set_control_plane host-2 stuck
  set_state host/host-2/revision 5361
  refused 78 'host-2 has newer data' "${start}"
  assert_fix 'roll back here'
}

# bats test_tags=exhaustive
@test "a survivor whose Swarm is pending is told to wait, never to remove itself" {
  local script='seven/host-2/6-reattach.sh'
  world_before "${script}"
  set_state host/host-2/swarm pending
  refused 75 'its state is pending' "${script}"
  refute_output --regexp 'remove|--replace'
  set_state host/host-2/swarm-next worker
  in_world event 8 swarm host-2
  applied "${script}"
  assert_voters host-1 host-2
}

# bats test_tags=exhaustive
@test "a rerun of phase 1 does not ask to power off the survivors that it has stopped" {
  applied "${prepare}" "${fenced[@]}"
  applied "${prepare}" "${fenced[@]}"
  set_state service/control-plane_host-3/scale 1
  refused_with 78 'host-3 is not confirmed as fenced' "${prepare}" "${fenced[@]}"
  assert_fix '--fenced host-3,host-4,'
  switch_off host-2
  refused_with 78 'host-2 is not confirmed as fenced' "${prepare}" "${fenced[@]}"
}
