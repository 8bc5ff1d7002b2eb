#!/usr/bin/env bats
# remote.sh on host-1, and the consent that it carries. test/hosts/remote.bats has real SSH, and the drill whole recoveries.
load case

# Every host has the bundle in /opt/plan.
mount_bundle() {
  echo "${GENERATED}/${bundle} /opt/plan/acme bind,X-mount.mkdir" >"${WORLD}/mounts"
}

# answer LINE... runs remote.sh on a terminal.
answer() {
  mount_bundle
  type_on host-1 "${bundle}/remote.sh" "$@"
}

@test "one screen has the whole recovery, which only the names of the removed hosts confirm" {
  build_world before-the-incident
  clear_journal
  answer return replace host-2 host-3 yes no
  assert_ended 3
  assert_line --partial 'Is host-3 powered off' # although SSH does not reach it
  assert_line --regexp 'host-2 +then rejoins with its databases'
  assert_line --regexp 'app:n3 +is DROPPED, with any rows not yet replicated from host-3'
  assert_line --regexp 'Cannot be undone: .*; removing host-3; dropping app:n3 on host-3\.'
  assert_output --regexp 'Type host-3: .*To confirm, type the name of every host'
  refute_output --partial 'later decision'
  assert_equal "$(changes)" ''
}

@test "an effect that the screen did not have is asked about" {
  world_after "${start}"
  fault 'ssh *192.168.104.2*run_session*' run 'switched_on host-3; tick 20' 1
  switch_on host-2
  answer return replace host-3 no
  assert_ended 3
  assert_output --regexp 'Type host-3: .*Done: brought host-2 back.*host-3 +is NOT OFF.*was not applied'
  assert_equal "$(grep -c 'What happens' <<<"${output}")" 2
  assert_voters host-1 host-2
  assert_not_ran 'curl .*remove_host'
}

@test "unattended, a server that SSH does not reach is not taken to be off" {
  build_world before-the-incident
  mount_bundle
  clear_journal
  type_on host-1 "${bundle}/remote.sh --yes"
  assert_refuses 78 'host-2 is not confirmed as fenced'
  assert_equal "$(changes)" ''
}

@test "the recovery begins on the survivor with the newest data" {
  build_world "${five}"
  mount_bundle
  run on_machine eu-2 "${GENERATED}/${bundle}/remote.sh" --status
  assert_ended 3
  assert_line --partial 'Beginning on eu-1, because it has the highest revision'
  assert_line --index -1 --partial 'here on eu-1'
}
