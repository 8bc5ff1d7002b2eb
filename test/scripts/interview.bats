#!/usr/bin/env bats
# What `bash recover.sh` asks on a terminal, and what it remembers. recipes.bats follows whole recoveries.
load case

open_bundle() {
  build_world before-the-incident/host-1
  bundle='before-the-incident'
}

# answer LINE... runs recover.sh on host-1 without options.
answer() {
  type_on host-1 "${bundle}/recover.sh" "$@"
}

list_answers() {
  cat -- "${WORLD}/run/host-1"/plan-*.answers
}

@test "the answers are printed as a command, remembered, and used only once they are confirmed" {
  open_bundle
  fingerprint >"${WORLD}/tmp/before"
  answer destroyed replace retire host-2 host-3 no
  assert_ended 3
  assert_output --partial 'Not answering: host-2 host-3'
  assert_output --partial 'Type one of: return replace retire'
  assert_output --partial 'bash recover.sh --fenced host-2,host-3 --replace host-2 --retire host-3'
  assert_unchanged "${WORLD}/tmp/before"

  answer yes no
  assert_ended 3
  assert_output --regexp 'host-2 will be removed, and a new.*host-3 will be removed, and no.*host-3 is powered off'
  refute_output --regexp 'Not answering|To confirm, type'
  assert_output --partial '--fenced host-2,host-3 --replace host-2 --retire host-3'

  answer no '' '' host-2 host-3 no
  assert_output --regexp 'bash recover.sh --fenced host-2,host-3[[:space:]]+[0-9:]+  Cannot be undone'

  touch -d '-2 hours' -- "${WORLD}/run/host-1"/plan-*.answers
  answer yes no
  refute_output --partial 'is powered off'
  assert_refuses 78 'host-2 is not confirmed as fenced'
}

@test "a server that is not confirmed as off stops the recovery, and so does a question without an answer" {
  open_bundle
  answer return return host-2 yes yes
  assert_refuses 78 'host-3 is not confirmed as fenced'
  assert_equal "$(list_answers)" $'return host-2\nreturn host-3'
  answer
  assert_refuses 64 'a question was not answered'
  assert_equal "$(changes)" ''
}

# bats test_tags=exhaustive
@test "unattended runs and options ignore the answers, and --status asks nothing" {
  open_bundle
  answer return retire host-2 host-3 yes
  assert_ended 0
  assert_line --regexp 'Log in to host-2 .* bash recover.sh --also host-3'
  assert_equal "$(list_answers)" $'return host-2\nretire host-3'

  type_on host-1 "${bundle}/recover.sh --status"
  assert_output --partial 'host-3 will be removed'
  refute_output --partial 'still true'
  type_on host-1 "${bundle}/recover.sh --yes"
  refute_output --regexp 'earlier answers|--also'
  type_on host-1 "${bundle}/recover.sh --fenced host-2"
  refute_output --regexp 'Your earlier answers|--also'
  assert_output --partial 'If you still want to retire host-3, add --retire host-3'
  type_on host-1 "${bundle}/recover.sh --replace host-3 --status"
  refute_output --partial 'earlier answers'
  recovered host-3 'Log in to host-'
  type_on host-1 "${bundle}/recover.sh --fenced host-2"
  refute_output --partial 'earlier answers'
}

# bats test_tags=exhaustive
@test "--status and --json forget no answer, even one that has expired" {
  open_bundle
  answer return replace host-2 host-3 no
  list_answers >"${WORLD}/tmp/answers"
  touch -d '-2 hours' -- "${WORLD}/run/host-1"/plan-*.answers
  type_on host-1 "${bundle}/recover.sh --status"
  refute_output --partial 'is powered off'
  type_on host-1 "${bundle}/recover.sh --json"
  assert_equal "$(list_answers)" "$(<"${WORLD}/tmp/answers")"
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
  refute grep -q AGE-SECRET < <(list_answers)

  type_on host-1 "${bundle}/recover.sh --status"
  refute_output --partial 'Paste the age private key'

  cp -- "${WORLD}/tmp/key" "${home}/backup.key"
  type_on host-1 "${bundle}/recover.sh --identity /root/backup.key" '' yes no
  assert_ended 3
  refute_output --partial 'Paste the age private key'

  answer '' yes /root/backup.key no
  assert_output --partial '--identity /root/backup.key'
  cp -- "${home}/a backup.age" "${home}/another.age"
  type_on host-1 "${bundle}/recover.sh --from /root/another.age --status"
  assert_output --partial 'host-2 will be removed'
  refute_output --partial 'backup.key'
}

@test "with quorum, only a host that is down is asked about, and none needs fencing" {
  WORLD_INTACT=yes open_bundle
  answer
  refute_output --partial 'Not answering'
  lose_hosts host-3
  answer replace no
  assert_ended 3
  assert_output --partial 'Not answering: host-3.'
  assert_output --regexp 'bash recover.sh --replace host-3.*Apply if-needed/02-remove-host-3-on-host-1.sh'
}

# bats test_tags=exhaustive
@test "an unattended run forgets the answers that it has acted on" {
  open_bundle
  answer return replace host-2 host-3 no
  recovered host-1 'Log in to host-2' "${fenced[@]}"
  assert_equal "$(list_answers)" $'return host-2\nreplace host-3'
  recovered host-2 'Log in to host-' --also host-3
  recovered host-1 'Log in to host-3' --replace host-3
  assert_equal "$(list_answers)" 'return host-2'
}
