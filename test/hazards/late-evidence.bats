#!/usr/bin/env bats
# Evidence only ever makes a recovery more cautious, at whatever step it arrives.
load ../scripts/case
load replicas

with_systemd_replica() {
  compile_variant three-on-systemd "${three}" '.orchestrator = "systemd" | del(.swarm)'
  with_replica three-on-systemd "$@"
  lose_quorum
}

# Phase 3 has kept the primary on host-1, and phase 4 cannot start the Control Plane.
fail_in_phase_4() {
  with_systemd_replica host-1 host-2
  fault 'systemctl *start *pgedge-control-plane*' fail '1 Job for pgedge-control-plane.service failed'
  recover host-1 --yes "${fenced[@]}" --no-partition
  assert_ended 75
  clear_faults
}

# The replica on host-1 could take over from the fenced host-2, but does not answer until phase 4 is over.
hold_with_fenced_primary() {
  with_systemd_replica "${1:-host-2}" host-1
  set_state host/host-1/mute-postgres yes
  : >"${WORLD}/oversleep"
  recovered host-1 'Log in to host-2' "${fenced[@]}" --no-partition
  set_state host/host-1/mute-postgres no
}

start_old_cluster() {
  switch_on host-2
  switch_on host-3
  pass_time 40
}

# bats test_tags=exhaustive
@test "two absent servers of four were no majority, but a replica still waits for its primary" {
  compile_variant four-alive "${three}" '.hosts += [{id: "host-4", addresses: ["192.168.104.4"], mode: "server", state: "alive"}]'
  with_replica four-alive host-2 host-1
  in_world commit_row unsent
  lose_quorum
  applied "${bundle}/host-1/1-prepare.sh" "${fenced[@]}" --no-partition # an attempt whose answer no longer counts
  applied "${bundle}/host-1/2-restore.sh"
  applied "${bundle}/host-1/3-rewrite.sh"
  recovered host-1 'Log in to host-' "${fenced[@]}"
  assert_line --partial 'app:n1 stays read-only until app-n1-host2 on host-2 is back'
  assert_held
  recovered host-2 'Log in to host-'
  assert_primary host-2 '0 1 2'
}

@test "a leader that phase 4 has seen holds the outdated primary, and the one that took over is promoted" {
  fail_in_phase_4
  in_world stop_patroni app-n1-host1 # it knows only the etcd of host-1, which is down
  start_old_cluster
  in_world commit_row
  recover host-1 --yes "${fenced[@]}"
  assert_line --partial 'has a leader'
  lose_hosts host-2 host-3
  in_world start_instances
  recovered host-1 'Log in to host-2' "${fenced[@]}" --no-partition
  assert_held
  recovered host-2 'Log in to host-3'
  refute_output --partial set-aside
  assert_primary host-2 '0 1 2'
}

# bats test_tags=exhaustive
@test "--hold-promotions counts until phase 4 has announced the recovery, and outlasts an interruption" {
  fail_in_phase_4
  fault 'etcdctl *txn*' fail '1 context deadline exceeded'
  recover host-1 --yes --hold-promotions
  assert_failure
  clear_faults
  recovered host-1 'Log in to host-2'
  assert_held
}

# bats test_tags=exhaustive
@test "on Swarm, --hold-promotions holds a primary that an interrupted phase 4 has let run" {
  with_replica "${three}" host-1 host-2
  lose_quorum
  applied "${prepare}" "${fenced[@]}" --no-partition
  applied "${restore}"
  applied "${rewrite}"
  killed_at 'etcdctl *put plan-recovery/incident*' "${start}"
  settle
  assert_primary host-1 '0 1'
  type_on host-1 "${bundle}/recover.sh --hold-promotions" yes
  refute_output --partial 'has no effect'
  assert_line --partial 'Each node with replicas is read-only until'
  assert_held
}

# bats test_tags=exhaustive
@test "a late --hold-promotions makes a held node wait for its fenced primary, also in later runs" {
  hold_with_fenced_primary
  recover host-1 --yes --hold-promotions
  assert_held
  recover host-1 --yes
  assert_held
}

# bats test_tags=exhaustive
@test "an old cluster is remembered even if the operator confirms nothing" {
  hold_with_fenced_primary
  start_old_cluster
  type_on host-1 "${bundle}/recover.sh"
  assert_line --partial 'because the old cluster is running'
  lose_hosts host-2 host-3
  recover host-1 --yes
  assert_held
  : >"${WORLD}/violations" # this test has started the second cluster itself
}

# bats test_tags=exhaustive
@test "an old cluster that a reattachment has ended is remembered" {
  hold_with_fenced_primary host-3
  start_old_cluster
  recovered host-2 'Log in to host-3'
  assert_line --partial 'app:n1 stays read-only until app-n1-host3 on host-3 is back'
  assert_held
  : >"${WORLD}/violations" # this test has started the second cluster itself
}
