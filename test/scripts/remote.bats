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

@test "no script runs on a host whose copy differs, and that host does not stop the survey" {
  build_world before-the-incident
  mkdir -p "${WORLD}/disk/host-2/opt/plan"
  cp -r -- "${GENERATED}/${bundle}" "${WORLD}/disk/host-2/opt/plan/acme"
  echo '# edited' >>"${WORLD}/disk/host-2/opt/plan/acme/triage.sh"
  mkdir "${WORLD}/disk/host-1/opt"
  switch_on host-2
  run on_machine host-1 "${GENERATED}/${bundle}/remote.sh" --status --recovery-host host-2
  assert_refuses 78 'on host-2 have been changed or are missing'
  assert_line --partial 'going on without a report from host-2'
}

@test "only a server that answers nothing is powered off, and on a terminal only once that is confirmed" {
  build_world before-the-incident
  mount_bundle
  fault 'ssh *192.168.104.2*' fail '255 Permission denied (publickey).'
  clear_journal
  type_on host-1 "${bundle}/remote.sh --power power" no
  assert_output --partial 'Power off host-3? Type yes'
  assert_not_ran 'power off'
}

# bats test_tags=exhaustive
@test "unattended, a host is removed only with an option, which is not repeated for its replacement" {
  local remote=("${GENERATED}/before-the-incident/remote.sh" --yes --power power)
  build_world before-the-incident
  mount_bundle
  recovered host-1 'Log in to host-2' "${fenced[@]}" --replace host-3
  in_world replaced host-3
  run on_machine host-1 "${remote[@]}"
  assert_ended 3
  assert_line --regexp 'Next: .*here on host-1, run: .* --replace host-3$'
  run on_machine host-1 "${remote[@]}" --replace host-3
  assert_ended 0
  assert_voters host-1 host-2 host-3
  assert_sound
}
