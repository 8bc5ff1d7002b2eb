#!/usr/bin/env bats
# Clocks that are wrong, and timestamps in other time zones.
load ../scripts/case

@test "a returning host refuses a clock that is 20 s off" {
  world_before "${reattach}"
  set_state clock-gap -20
  refused 78 'the clocks of host-2 and host-1 differ by' "${reattach}"
}

@test "an unreadable remote clock does not count as synchronized" {
  world_before "${reattach}"
  fault 'curl */v1/version' hang
  refused 75 'could not compare clocks' "${reattach}"
}

@test "data with timestamps in the future is restored" {
  build_world "${three}"
  touch -d '+2 hours' "$(here etcd/member/wal)"/* "$(here etcd/member/snap/db)"
  applied "${prepare}" "${fenced[@]}"
  applied "${restore}"
}

@test "a status timestamp keeps its UTC offset" {
  world_after "${verify}"
  set_state utc-offset -08:00
  fault 'curl *192.168.104.3:3000/*' hang
  run_function "${verify}" 'probe_health_of_hosts "$(($(date +%s) - 600))" host-3'
  assert_line healthy
  set_state utc-offset +09:00
  run_function "${verify}" 'probe_health_of_hosts "$(($(date +%s) + 600))" host-3'
  assert_line --partial 'host-3 has not reported since'
}
