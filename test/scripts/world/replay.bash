# shellcheck shell=bash
# For bats: replays a plan up to a given script.

# Prints the bundle that contains a script.
bundle_of() {
  local folder="${1%/*}"
  while [[ ! -e "${GENERATED}/${folder}/plan.json" ]]; do
    folder="${folder%/*}"
  done
  printf '%s\n' "${folder}"
}

# Prints the steps of the plan as a JSON array, each with its script as the tests name it. Like the world, it takes the first
# server for the recovery host unless the plan names one.
list_steps() {
  jq '(.recovery.host // .cluster.hosts[0].id) as $recovery | .scripts as $scripts
    | [.steps[] | select(.target != $recovery) | .role as $role | .target //= $recovery
      | .host = (if $role | IN("reattach", "join", "client-swarm", "client-restart", "client-clear") then .target else $recovery end)
      | .host as $host | first($scripts[] | select(.role == $role and (.host // $host) == $host)) as $script
      | .script = $script.path + (if .target == .host then "" else ":\(.target)" end) + (if $script.host then "" else "@\(.host)" end)]' \
    "${plan}"
}

# list_scripts_before BUNDLE/SCRIPT prints the scripts that run before it. An if-needed script replaces its host's reattachment.
list_scripts_before() {
  list_steps | jq -r --arg script "${1#"${bundle}/"}" '
    map(select(.when == "always" or (.role | IN("re-add", "client-swarm") | not)))
    | (map(.script) | index($script) // empty) as $place | .[$place] as $turn
    | .[:$place][]
    | select(.when == "always" or (.target == $turn.target and $turn.when == "if-needed"))
    | select($turn.when == "always" or .target != $turn.target or .role != "reattach")
    | .script'
}

# play SCRIPT... builds the world that results from applying these scripts in order.
play() {
  if (($# == 0)); then
    build_world "${bundle}"
  else
    cache_world play_last "$@"
  fi
}

play_last() {
  local -a scripts=("$@")
  play "${scripts[@]:0:$#-1}"
  apply_script "${scripts[-1]}"
}

# apply_script SCRIPT applies it, and fails the test unless it succeeds.
apply_script() {
  prepare_machine "$1"
  run_script "${bundle}/$1" --apply "${OPTIONS_FOR[@]}"
  [[ "${status}" == 0 ]] || fail "on the way: $1 ended with ${status}
${output}"
  settle
}

# Switches on the machines that a script needs, switches off one that it removes, and sets OPTIONS_FOR.
prepare_machine() {
  local host HOST SCRIPT SCRIPT_OPTIONS
  find_script "${bundle}/$1"
  switch_on "${HOST}"
  case "$1" in
    */5-remove.sh:*) in_world switched_off "${SCRIPT_OPTIONS[1]}" ;;
    *:*) switch_on "${SCRIPT_OPTIONS[1]}" ;;
    */7-start-clients.sh)
      for host in $(jq -r '.cluster.hosts[] | select(.mode == "client" and .state != "gone").id' "${plan}"); do
        switch_on "${host}"
      done
      ;;
    *) ;;
  esac
  options_for "${bundle}/$1"
}

# world_for BUNDLE SCRIPT: a world in which the script is the next one.
world_for() {
  local -a way=()
  bundle="$1"
  plan="${GENERATED}/${bundle}/plan.json"
  mapfile -t way < <(list_scripts_before "$1/$2")
  play "${way[@]}"
  prepare_machine "$2"
}

# killed_at PATTERN BUNDLE/SCRIPT [OPTION...] applies it, and kills it just before the first change that matches.
killed_at() {
  printf '%s\n' "$1" >"${WORLD}/die"
  run_script "$2" --apply "${@:3}"
  rm -f -- "${WORLD}/die"
  assert_ended 137
  end_world
  settle
}

# Asserts that a dry run changes nothing, that --apply succeeds, and that a second --apply changes nothing.
assert_lifecycle() {
  fingerprint >"${WORLD}/tmp/before"
  : >"${WORLD}/journal"
  run_script "$1" "${OPTIONS_FOR[@]}"
  assert_ended 3
  assert_line --partial 'With --apply, this script will:'
  assert_equal "$(changes)" ''
  assert_unchanged "${WORLD}/tmp/before"
  assert_sound

  run_script "$1" --apply "${OPTIONS_FOR[@]}"
  assert_ended 0
  assert_line --partial '  Done. Next: '
  assert_sound
  save_output applied
  settle

  fingerprint | lasting >"${WORLD}/tmp/before"
  : >"${WORLD}/journal"
  options_for "$1"
  run_script "$1" --apply "${OPTIONS_FOR[@]}"
  assert_ended 0
  settle
  fingerprint | lasting | diff "${WORLD}/tmp/before" - || fail "a second run has changed this: ${output}"
  assert_sound
  save_output again
}

# save_output NAME saves the last output for tests that get a copy of this world.
save_output() {
  mkdir -p "${WORLD}/said"
  printf '%s\n' "${output}" >"${WORLD}/said/$1"
}

# test_lifecycle BUNDLE/SCRIPT [SETUP] builds the world after assert_lifecycle. SETUP replaces world_for.
test_lifecycle() {
  bundle=$(bundle_of "$1")
  plan="${GENERATED}/${bundle}/plan.json"
  cache_world check_lifecycle "${1#"${bundle}/"}" "${2:-world_for}"
}

check_lifecycle() {
  "$2" "${bundle}" "$1"
  assert_lifecycle "${bundle}/$1"
}
