#!/usr/bin/env bats
# Hosts that never return: the recovery finishes without them, and reports what that means.
load ../scripts/case

@test "the verify script names a host that has neither rejoined nor been removed" {
  world_after "${reattach}"
  refused 78 'host-3 has not rejoined' "${verify}"
  assert_fix 'bash recover.sh --replace host-3'
}

@test "the verify script reports a removed host and the remaining fault tolerance" {
  world_with_two_voters
  applied "${verify}"
  assert_output --partial 'A removed host must never start with its old data: host-3'
  assert_output --partial '2 of 3 servers are voting members; the cluster cannot survive another server failure'
  assert_output --partial 'stopping either loses quorum'
}

# bats test_tags=exhaustive
@test "a removed host can still join later, and its old data is kept" {
  world_with_two_voters
  applied "${verify}"
  recovered host-3 'Log in to host-1'
  assert_equal "$(members_now | wc -l)" 3
  assert [ -e "$(run_dir host-3)/before/etcd" ]
}

@test "a running host is not removed" {
  world_after "${reattach}"
  refused 78 'host-2 is running' "${remove}"
}

@test "a planned removal that was interrupted at its end is not repeated after the host has joined" {
  local script='guide-rejoin/host-1/5-remove.sh:host-3'
  world_after "${script}"
  erase_step host-1 remove-host-3
  applied "${script}"
  apply_script host-3/6-join.sh
  already_done "${script}"
}
