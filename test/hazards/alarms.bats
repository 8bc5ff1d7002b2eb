#!/usr/bin/env bats
# etcd has found that its members have different data. full-disk.bats has the alarm about space.
load ../scripts/case

raise_alarm_about() {
  local member
  member=$(sed -n "s/|started|$1|.*//p" "${WORLD}/state/members/old")
  set_state alarms "$(printf 'memberID:%u alarm:CORRUPT' "0x${member}")"
}

# Takes a backup during an alarm about host-2, and then loses quorum.
back_up_during_alarm() {
  WORLD_INTACT=yes build_world "${three}"
  raise_alarm_about host-2
  applied "${three}/before/backup.sh@host-1"
  cp -- "$(here plan-recovery/snapshots)"/*.tar "${WORLD}/disk/host-1/root/backup.tar"
  lose_hosts host-2 host-3
}

@test "no backup is saved during a CORRUPT alarm about this host, or about no host in particular" {
  WORLD_INTACT=yes build_world "${three}"
  raise_alarm_about host-1
  fails 78 'no backup was saved' "${three}/before/backup.sh@host-1"
  set_state alarms 'alarm:CORRUPT '
  fails 78 'no backup was saved' "${three}/before/backup.sh@host-1"
  assert_equal "$(ls -A "$(here plan-recovery/snapshots)")" ''
  assert [ ! -e "$(here plan-recovery/backup)" ]
}

# bats test_tags=exhaustive
@test "the backup of a healthy member is restored despite an alarm about another" {
  back_up_during_alarm
  recovered host-1 'Log in to host-2' "${fenced[@]}" --from /root/backup.tar
  assert_output --partial 'WARNING: disarming a CORRUPT alarm'
}

# bats test_tags=exhaustive
@test "a backup that may be of the corrupt member never starts" {
  back_up_during_alarm
  tar -xOf "${WORLD}/disk/host-1/root/backup.tar" snapshot.db >"${WORLD}/disk/host-1/root/bare.db"
  recover host-1 --yes "${fenced[@]}" --from /root/bare.db
  assert_failure 78
  assert_output --partial '/root/bare.db contains a CORRUPT alarm'
  assert_not_ran 'alarm disarm'
  refute has_step host-1 started
}

@test "after a CORRUPT alarm that names no member, the host's data is used only if the operator names it" {
  build_world "${three}"
  set_state alarms 'alarm:CORRUPT '
  fails 78 "could not tell which member's data is wrong" "${prepare}" "${fenced[@]}"
  applied "${prepare}" "${fenced[@]}" --from "/${data}/etcd"
}

@test "phase 1 stops nothing if a CORRUPT alarm is about this host" {
  build_world "${three}"
  raise_alarm_about host-1
  fails 78 'CORRUPT alarm about the data of host-1' "${prepare}" "${fenced[@]}"
  assert_not_ran 'docker (swarm init|service scale)'
}

# bats test_tags=exhaustive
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
