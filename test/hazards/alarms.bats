#!/usr/bin/env bats
# etcd has found that its members have different data. full-disk.bats has the alarm about space.
load ../scripts/case

@test "phase 1 stops nothing if a CORRUPT alarm is about this host" {
  local member
  build_world "${three}"
  member=$(sed -n 's/|started|host-1|.*//p' "${WORLD}/state/members/old")
  set_state alarms "$(printf 'memberID:%u alarm:CORRUPT' "0x${member}")"
  fails 78 'CORRUPT alarm about the data of host-1' "${prepare}" "${fenced[@]}"
  assert_not_ran 'docker (swarm init|service scale)'
}

@test "a CORRUPT alarm about a lost member is disarmed" {
  build_world "${three}"
  set_state alarms 'memberID:3 alarm:CORRUPT'
  recovered host-1 'Log in to host-2' "${fenced[@]}"
  assert_output --partial 'WARNING: disarming a CORRUPT alarm'
}

@test "an alarm that is raised after phase 4 is named" {
  world_before "${verify}"
  set_state alarms 'memberID:1 alarm:NOSPACE'
  refused 75 'is not healthy: ALARM NOSPACE' "${verify}"
  assert_fix 'run triage.sh there'
}
