#!/usr/bin/env bats
# What `bash recover.sh` asks on a terminal. recipes.bats follows whole recoveries.
load case

open_bundle() {
  build_world before-the-incident
}

# answer LINE... runs recover.sh on host-1 without options.
answer() {
  type_on host-1 "${bundle}/recover.sh" "$@"
}

# bats test_tags=exhaustive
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
  applied "${bundle}/before/backup.sh@host-1"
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
  world_after "${five}/eu-1/1-prepare.sh"
  type_on eu-1 "${five}/recover.sh"
  assert_line --partial 'Not answering: eu-3'
}

# Eleven hosts in three zones. Only zone a, with one server and two client hosts, has survived.
world_with_two_lost_zones() {
  compile_variant zones "${three}" '.hosts = ["aaabbbbcccc" / "" | to_entries[] | (.key + 1) as $n | {id: "host-\($n)",
    addresses: ["192.168.104.\($n)"], zone: .value, mode: (if $n | IN(1, 4, 5, 8, 9) then "server" else "client" end),
    state: (if .value == "a" then "alive" else "returning" end)}]'
  build_world zones
}

# bats test_tags=exhaustive
@test "each lost zone is asked about once, with exceptions, and is fenced by its name" {
  world_with_two_lost_zones
  answer 'return host-8=retire' 'replace retire' 'host-6=reattach' 'return host-6=replace' 'retire, host-8=return' b c no
  assert_ended 3
  assert_equal "$(grep -c 'Type one of: return, replace, retire' <<<"${output}")" 3
  assert_output --partial 'Zone b (host-4, host-5, host-6, host-7) [return]: '
  assert_line --regexp '^Are host-8 and host-9 powered off .* type c:'
  assert_line --partial '--fenced host-4,host-5,host-8,host-9 --replace host-6 --retire host-9,host-10,host-11'

  answer '' '' b no
  assert_refuses 78 'c is not confirmed as fenced'
}

@test "the default answer for a zone keeps the earlier decisions" {
  local code='declare -A LOST_HOST_ACTION_OF=([a]=retire [b]=retire)'
  run bash -c "source '${TEST_HOME}/../templates/functions/01-base/lists.sh'
    source '${TEST_HOME}/../templates/functions/20-interview/zones.sh'
    ${code}; format_zone_decisions 'a b'; format_zone_decisions 'a b c'; parse_zone_answer b=replace 'a b c' ''"
  assert_output $'retire\nreturn a=retire b=retire\na=retire\nb=replace\nc=return'
}
