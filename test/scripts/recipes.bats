#!/usr/bin/env bats
# The manual's recipes, with each command typed on a terminal as it is written. A test adds only what the text leaves
# to the operator: power, new machines, files and answers.
load case

# open_recipe PAGE[#TITLE] [BUNDLE] reads the recipe in that section, or else the one that begins the page. It builds
# the world of a bundle that was compiled before the incident.
open_recipe() {
  local page title
  IFS='#' read -r page title <<<"$1"
  recipe=$(awk -v title="${title}" '/^## / { section = substr($0, 4) } section == title' \
    "${BATS_TEST_DIRNAME}/../../templates/manual/${page}.md")
  [[ -n "${recipe}" ]] || fail "the manual has no recipe $1"
  build_world "${2:-before-the-incident}"
}

# get_block STEP LANGUAGE prints that code block of a step.
get_block() {
  sed -n "/^$1\. /,/^[0-9#]/p" <<<"${recipe}" | sed -n "/^ *\`\`\`$2\$/,/^ *\`\`\`\$/{/\`\`\`/!s/^ *//p}"
}

# follow STEP [ANSWER...] runs the step's command on its host, and expects the output that the step shows.
# Every question after these answers gets a yes.
follow() {
  local step="$1" host command line
  host=$(sed -n "s/^${step}\. On \(host-[0-9]\).*/\1/p" <<<"${recipe}")
  command=$(get_block "${step}" sh)
  type_on "${host}" "${bundle}/${command#bash }" "${@:2}" yes yes yes yes yes
  [[ "${status}" == "${EXPECTED_STATUS:-0}" ]] || fail "step ${step} ended with ${status}: ${output}"
  while IFS= read -r line; do assert_output --partial "${line}"; done < <(get_block "${step}" text)
}

get_token() {
  cat -- "${WORLD}/disk/$1/root/manager-token"
}

@test "recipe: quorum is lost, and the servers return" {
  open_recipe servers-return
  follow 2 return return host-2 host-3
  follow 3
  follow 4
  follow 5
  assert_voters host-1 host-2 host-3
}

@test "recipe: one server is down" {
  WORLD_INTACT=yes open_recipe one-server-down
  switch_off host-3
  follow 1 return
  assert_equal "$(changes)" ''
  switch_on host-3
  follow 3
}

# bats test_tags=exhaustive
@test "recipe: replace destroyed hosts" {
  open_recipe replacing-hosts
  follow 2 replace replace host-2 host-3 yes host-2,host-3
  replace_machine host-2
  follow 4 yes "$(get_token host-2)"
  replace_machine host-3
  follow 5 host-1 yes "$(get_token host-3)"
  follow 6
  assert_voters host-1 host-2 host-3
}

# bats test_tags=exhaustive
@test "recipe: retire a host" {
  open_recipe 'replacing-hosts#Retire a host'
  follow 2 return retire host-2 host-3
  follow 3
  follow 4 retire host-3
  assert_voters host-1 host-2
}

# bats test_tags=exhaustive
@test "recipe: reattach a server" {
  WORLD_INTACT=yes open_recipe 'one-server-down#Reattach a broken server'
  stop_container host-3
  follow 2 reattach
  follow 3
  follow 4
  assert_output --partial '3 of 3 servers are voting members'
}

# lose_quorum_after_backup leaves host-1's backup in its /root.
lose_quorum_after_backup() {
  applied "${bundle}/before/backup.sh@host-1"
  cp -- "$(here plan-recovery/snapshots)"/*.tar "${WORLD}/disk/host-1/root/backup.tar"
  lose_hosts host-2 host-3
}

# bats test_tags=exhaustive
@test "recipe: restore a backup on the survivor" {
  WORLD_INTACT=yes open_recipe damaged-data
  lose_quorum_after_backup
  reboot_host host-1
  in_world damage_data host-1
  follow 2 return return host-2 host-3 yes ''
  assert_line --regexp 'Equivalent command: .* --from /data/.*\.tar'
}

# bats test_tags=exhaustive
@test "recipe: rebuild the site" {
  local home="${WORLD}/disk/host-1/root"
  WORLD_INTACT=yes open_recipe 'damaged-data#Rebuild the site'
  lose_quorum_after_backup
  age-keygen -o "${home}/backup.key" 2>/dev/null
  age --encrypt --identity "${home}/backup.key" -o "${home}/backup.tar.age" "${home}/backup.tar"
  replace_machine host-1
  EXPECTED_STATUS=78 follow 3 '' replace replace /root/backup.tar.age /root/backup.key host-2 host-3
  assert_ran 'docker stack deploy'
  assert_output --partial 'every node of app is on a destroyed host'
}

# bats test_tags=exhaustive
@test "recipe: new addresses" {
  compile_variant with-stack-file before-the-incident '.swarm.stackFile = "/root/stack.yaml"'
  open_recipe 'servers-return#New addresses' with-stack-file
  move_machine host-1 host-2
  follow 2 return return host-1 host-2 host-3
  follow 3 yes "$(get_token host-2)"
  assert_voters host-1 host-2
}

@test "recipe: end a split brain" {
  compile_variant unguarded before-the-incident '.orchestrator = "systemd" | del(.swarm)'
  open_recipe 'partition#Split brain' unguarded
  recovered host-1 'Log in to host-2' "${fenced[@]}"
  switch_on host-2
  switch_on host-3
  assert_file_contains "${WORLD}/violations" 'split brain'
  rm -- "${WORLD}/violations"
  EXPECTED_STATUS=78 follow 1
  follow 2
  recovered host-3 'Log in to host-1'
  recovered host-1 'The recovery is finished'
  assert_voters host-1 host-2 host-3
}

# bats test_tags=exhaustive
@test "recipe: roll back" {
  open_recipe rollback
  save_data_tree host-1
  recovered host-1 'Log in to host-2' "${fenced[@]}"
  EXPECTED_STATUS=3 follow 1
  follow 2
  assert_same_data_tree host-1
}
