#!/usr/bin/env bats
# recover.sh with the real scripts: one command for each log-in. test/scripts/recover-prompts.bats has what it asks and says.
load case

# recover HOST [OPTION...]: the operator logs in there and runs it.
recover() {
  switch_on "$1"
  run on_machine "$1" "${GENERATED}/${three}/recover.sh" "${@:2}"
  settle
}

@test "three servers, two back: four log-ins, four commands, and a fifth finds nothing to do" {
  build_world "${three}"
  recover host-1 --yes --fenced host-2,host-3
  assert_ended 0
  assert_line --partial 'Next: 05-reattach-on-host-2.sh. Log in to host-2 (192.168.104.2) and run: bash recover.sh'
  recover host-2 --yes
  assert_ended 0
  assert_line --partial 'Log in to host-3 (192.168.104.3)'
  recover host-3 --yes
  assert_ended 0
  assert_line --partial 'Next: 07-verify-on-host-1.sh. Log in to host-1'
  recover host-1 --yes
  assert_ended 0
  assert_line --partial 'The recovery is finished'
  assert_sound
  assert_equal "$(members_now | wc -l)" 3
  : >"${WORLD}/journal"
  recover host-1 --yes
  assert_ended 0
  assert_equal "$(changes)" ''
}

@test "killed in the middle, it goes on where it was" {
  build_world "${three}"
  printf 'mv -T -- etcd *\n' >"${WORLD}/die"
  recover host-1 --yes --fenced host-2,host-3
  assert_ended 137
  rm -- "${WORLD}/die"
  end_world # a power cut takes what is in memory
  recover host-1 --yes --fenced host-2,host-3
  assert_ended 0
  assert_line --partial 'Next: 05-reattach-on-host-2.sh'
  assert_sound
}

@test "the status is one JSON object, says what is next, and changes nothing" {
  build_world "${three}"
  fingerprint >"${WORLD}/tmp/before"
  recover host-1 --json --fenced host-2,host-3
  assert_ended 3
  assert_output --partial '"script": "01-prepare-on-host-1.sh"'
  assert_unchanged "${WORLD}/tmp/before"
}
