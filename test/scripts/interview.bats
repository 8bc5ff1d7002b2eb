#!/usr/bin/env bats
# What `bash recover.sh` asks on a terminal. recipes.bats follows whole recoveries.
load case

open_bundle() {
  build_world before-the-incident/host-1
  bundle='before-the-incident'
}

# answer LINE... runs recover.sh on host-1 without options.
answer() {
  type_on host-1 "${bundle}/recover.sh" "$@"
}

@test "the answers are printed as a command, and none that was declined is remembered" {
  open_bundle
  fingerprint >"${WORLD}/tmp/before"
  answer destroyed replace retire host-2 host-3 no
  assert_ended 3
  assert_output --partial 'Not answering: host-2 host-3'
  assert_output --partial 'Type one of: return, replace, retire'
  assert_output --partial 'bash recover.sh --fenced host-2,host-3 --replace host-2 --retire host-3'
  refute_output --partial 'kept running' # no node has a replica
  assert_unchanged "${WORLD}/tmp/before"

  answer return return host-2 host-3 no
  assert_output --regexp 'host-2 .*\[return\].*host-3 .*\[return\]'
  assert_line --regexp 'bash recover.sh --fenced host-2,host-3[[:space:]]*$'
}

@test "a server that is not confirmed as off stops the recovery, and so does a question without an answer" {
  open_bundle
  answer return return host-2 yes no
  assert_refuses 78 'host-3 is not confirmed as fenced'
  answer
  assert_refuses 64 'a question was not answered'
  assert_equal "$(changes)" ''
}

@test "a slip confirms nothing, and the question is asked again" {
  open_bundle
  answer return return host2 '' host-2 host-3 y '' no
  assert_ended 3
  assert_output --regexp 'That is neither host-2 nor no.*Type yes in full.*Type yes in full'
  assert_equal "$(changes)" ''
}

# bats test_tags=exhaustive
@test "a new machine is asked for a backup and its key, which is neither shown nor saved" {
  local home="${WORLD}/disk/host-1/root" key
  WORLD_INTACT=yes open_bundle
  applied "${bundle}/host-1/before/snapshot-on-host-1.sh"
  age-keygen -o "${WORLD}/tmp/key" 2>/dev/null
  key=$(grep AGE-SECRET "${WORLD}/tmp/key")
  age --encrypt --identity "${WORLD}/tmp/key" -o "${home}/a backup.age" "$(here plan-recovery/snapshots)"/*.tar
  lose_hosts host-2 host-3
  replace_machine host-1
  # shellcheck disable=SC2088  # the script expands it
  answer '' replace replace missing.tar '~/a backup.age' "${key}" '' '# created: today' "${key}" host-2 host-3 no
  assert_ended 3
  assert_output --partial 'There is no such file'
  assert_output --partial "--from '/root/a backup.age' --identity - --replace host-2,host-3"
  refute_line --regexp "ERROR|[0-9]  .*${key}"
  assert_output --partial 'That is a key'
  refute grep -rq AGE-SECRET "${WORLD}/run/host-1"

  cp -- "${WORLD}/tmp/key" "${home}/backup.key"
  answer '' replace replace '/root/a backup.age' /root/backup.key host-2 host-3 no
  assert_ended 3
  assert_output --partial '--identity /root/backup.key'
}

@test "with quorum, only a host that is down is asked about, and none needs fencing" {
  WORLD_INTACT=yes open_bundle
  answer
  refute_output --partial 'Not answering'
  lose_hosts host-3
  answer replace no
  assert_ended 3
  assert_output --partial 'Not answering: host-3.'
  assert_output --regexp 'bash recover.sh --replace host-3.*Remove host-3. Type host-3:'
}

@test "a server that the recovery itself has stopped is not asked about" {
  world_after "${five}/01-prepare-on-eu-1.sh"
  type_on eu-1 "${five}/recover.sh"
  assert_line --partial 'Not answering: eu-3'
}
