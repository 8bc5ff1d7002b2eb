#!/usr/bin/env bats
# host-1 cannot tell a power failure from a network partition behind which the other servers kept running.
load ../scripts/case
load replicas

# host-1 is cut off with its primary. The replica on host-2 takes over and commits rows, and then the majority fails.
partition_then_lose_quorum() {
  cp -a "${WORLD}/state/keys/old" "${WORLD}/tmp/keys"
  in_world fail_over
  lose_quorum
  cp -a "${WORLD}/tmp/keys/." "${WORLD}/state/keys/old"
}

@test "an unattended run assumes a partition, says what to type, and keeps every row" {
  with_replica "${three}" host-1 host-2
  partition_then_lose_quorum
  recovered host-1 'Log in to host-2' "${fenced[@]}"
  assert_line --partial 'app:n1 stays read-only until app-n1-host2 on host-2 is back'
  assert_line --partial 'To promote without it: bash recover.sh --promote app'
  assert_held
  recover host-1 --yes --no-partition
  assert_line --partial '--no-partition has no effect once quorum has been restored'
  assert_held
  recovered host-2 'Log in to host-3'
  assert_primary host-2 '0 1 2 3 4'
}

# bats test_tags=exhaustive
@test "an instance and a database that only the other side knew are reported" {
  with_replica "${three}" host-1 host-2
  partition_then_lose_quorum
  mkdir -p "$(data_path host-2 instances/new/configs)" "$(data_path host-1 instances/shop/configs)"
  printf 'name: app-n2-new\nscope: app:n2\n' >"$(data_path host-2 instances/new/configs/patroni.yaml)"
  printf 'name: shop-n1-new\nscope: shop:n1\n' >"$(data_path host-1 instances/shop/configs/patroni.yaml)"
  recovered host-1 'Log in to host-2' "${fenced[@]}"
  recovered host-2 'Log in to host-3'
  assert_line --partial 'app-n2-new on host-2 was added while host-1 was cut off'
  recovered host-3 'Log in to host-1'
  recover host-1 --yes
  assert_failure 75
  assert_line --regexp ' app +REPAIR'
  assert_line --regexp ' shop +BROKEN .* created while host-1 was cut off'
}

# bats test_tags=exhaustive
@test "a partition that was ruled out for an interrupted run is assumed again, also after Enter" {
  with_replica "${three}" host-1 host-2
  lose_quorum
  applied "${prepare}" "${fenced[@]}" --no-partition
  applied "${restore}"
  applied "${rewrite}"
  type_on host-1 "${bundle}/recover.sh --fenced host-2,host-3" no no
  assert_line --partial 'Equivalent command: bash recover.sh --fenced host-2,host-3 --no-partition'
  assert_line --regexp 'app:n1 +keeps its primary'
  type_on host-1 "${bundle}/recover.sh --fenced host-2,host-3" '' no
  assert_line --regexp 'app:n1 +is read-only until it can be compared with host-2'
  recovered host-1 'Log in to host-2' "${fenced[@]}"
  assert_held
}

# bats test_tags=exhaustive
@test "two absent servers of four were no majority, so nothing is held" {
  compile_variant four-alive "${three}" '.hosts += [{id: "host-4", addresses: ["192.168.104.4"], mode: "server", state: "alive"}]'
  with_replica four-alive host-1 host-2
  lose_quorum
  recovered host-1 'Log in to host-' "${fenced[@]}"
  assert_primary host-1 '0 1'
}

# bats test_tags=exhaustive
@test "--no-partition does not override a restarted etcd" {
  with_replica "${three}" host-1 host-2
  lose_quorum
  reboot_host host-1
  recovered host-1 'Log in to host-2' "${fenced[@]}" --no-partition
  assert_line --partial '--no-partition has no effect, because etcd on host-1 has stopped or restarted'
  assert_held
}

# bats test_tags=exhaustive
@test "--no-partition does not override a leader that was seen and then powered off" {
  compile_variant three-on-systemd "${three}" '.orchestrator = "systemd" | del(.swarm)'
  with_replica three-on-systemd host-1 host-2
  lose_quorum
  applied "${bundle}/host-1/1-prepare.sh" "${fenced[@]}" --no-partition
  set_control_plane host-2 intact
  set_control_plane host-3 intact
  fails 78 'host-2 has a leader' "${bundle}/host-1/2-restore.sh"
  lose_hosts host-2 host-3
  refused 78 'the old cluster has had a leader since phase 1' "${bundle}/host-1/2-restore.sh"
  recovered host-1 'Log in to host-2' "${fenced[@]}" --no-partition
  assert_line --partial '--no-partition has no effect, because another server was seen with a leader'
  assert_held
}

# bats test_tags=exhaustive
@test "a bundle that lists today's servers as client hosts does not restore beside their cluster" {
  local hosts='.hosts = [range(1; 6) | {id: "host-\(.)", addresses: ["192.168.104.\(.)"],
    mode: (if IN(1, LOST) then "server" else "client" end), state: (if IN(LOST) then "returning" else "alive" end)}]'
  compile_variant servers-2-and-3 "${three}" "${hosts//LOST/2, 3}"
  compile_variant servers-4-and-5 "${three}" "${hosts//LOST/4, 5}"
  WORLD_INTACT=1 build_world servers-4-and-5
  lose_hosts host-2 host-3
  stop_container host-1
  refused_with 78 'the API is up on host-4 host-5' servers-2-and-3/host-1/1-prepare.sh "${fenced[@]}"
}

# Before it is demoted, the primary on host-1 commits row 2. The replica takes over without it, and commits 3 to 5.
diverge() {
  with_replica "$1" host-1 host-2
  in_world commit_row unsent
  partition_then_lose_quorum
  recovered host-1 'Log in to host-2' "${fenced[@]}"
  recovered host-2 'Log in to host-3'
  assert_line --regexp 'app-n1-host1 on host-1: forked after [0-9T:-]+Z, 1 commit of its own since then, last commit at'
  assert_line --regexp 'app-n1-host2 on host-2: forked after [0-9T:-]+Z, 3 commits of its own since then, last commit at'
  assert_line --partial 'There is no recommendation'
  assert_held
}

# bats test_tags=exhaustive
@test "the choice between diverged instances is the next step, and the verification waits for it" {
  diverge "${three}"
  recover host-3 --yes
  assert_ended 3
  assert_regex "${lines[-1]}" 'Next: choose the primary of app:n1'
  for option in --yes --status; do
    recover host-1 "${option}"
    assert_ended 3
    assert_line --partial 'To keep it, run on host-1: bash recover.sh --promote app-n1-host2'
    assert_regex "${lines[-1]}" 'Next: choose the primary of app:n1'
    refute_output --partial 8-verify
  done
  recover host-1 --yes --skip-verification app
  assert_ended 3
  assert_regex "${lines[-1]}" 'Next: choose the primary of app:n1'
  recover host-1 --yes --promote app
  assert_ended 75
  assert_held
  recover host-1 --yes --promote app-n1-host2
  assert_line --regexp 'app +REPAIR '
  assert_primary host-2 '0 1 3 4 5'
  assert_equal "$(get_rows host-1 'pgdata.set-aside-*')" '0 1 2'
}

# bats test_tags=exhaustive
@test "on systemd, the instance that loses is stopped from its own host" {
  compile_variant three-on-systemd "${three}" '.orchestrator = "systemd" | del(.swarm)'
  diverge three-on-systemd
  assert_line --partial 'To keep it, run on host-2: bash recover.sh --promote app-n1-host1'
  recover host-1 --yes --promote app-n1-host1
  assert_ended 75
  assert_output --partial 'run on host-2: bash recover.sh --promote app-n1-host1'
  recovered host-2 'Log in to' --promote app-n1-host1
  assert_primary host-1 '0 1 2'
  assert_equal "$(get_rows host-2 'pgdata.set-aside-*')" '0 1 3 4 5'
}

# app:n1 is still held on host-1 when the other two servers boot, and form the old cluster again.
start_old_cluster() {
  compile_variant three-on-systemd "${three}" '.orchestrator = "systemd" | del(.swarm)'
  with_replica three-on-systemd host-2 host-1
  lose_quorum
  set_state host/host-1/mute-postgres yes
  : >"${WORLD}/oversleep"
  recovered host-1 'Log in to host-2' "${fenced[@]}" --no-partition
  set_state host/host-1/mute-postgres no
  switch_on host-2
  switch_on host-3
  pass_time 30
}

# bats test_tags=exhaustive
@test "nothing is promoted while the old cluster is running, and fenced hosts are waited for afterwards" {
  start_old_cluster
  recover host-1 --yes --promote app
  assert_line --partial 'app:n1 stays read-only, because the old cluster is running on host-2, host-3'
  refute_output --partial Promoting
  run grep 'promote.*"split-brain"' "$(data_path host-1 plan-recovery/log)"
  assert_output --partial '"hosts":"host-2 host-3"'
  lose_hosts host-2 host-3
  recover host-1 --yes
  assert_line --partial 'app:n1 stays read-only until app-n1-host2 on host-2 is back'
  assert_held
  : >"${WORLD}/violations" # this test has started the second cluster itself
}

# bats test_tags=exhaustive
@test "an old cluster that answers slowly, or not at all, blocks a promotion too" {
  start_old_cluster
  fault 'curl *192.168.104.[23]:2379/health*' slow 3
  fault 'curl *192.168.104.[23]:3000/*' slow 3
  recover host-1 --status
  assert_line --partial 'could not tell whether the old cluster is running on host-2, host-3'
  recover host-1 --yes --promote app
  assert_line --partial 'app:n1 stays read-only, because the old cluster may be running on host-2, host-3'
  clear_faults
  set_state host/host-2/mute yes
  set_state host/host-3/mute yes
  recover host-1 --yes --promote app
  assert_line --partial 'app:n1 stays read-only, because the old cluster may be running on host-2, host-3'
  assert_held
  : >"${WORLD}/violations" # this test has started the second cluster itself
}
