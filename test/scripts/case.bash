# shellcheck shell=bash
# shellcheck disable=SC2034  # the tests use these variables
# What the script and hazard tests share: the most used bundle, common starting points, and assertions on a script's run.
load ../scripts/world

three='three-servers-two-lost'
five='five-servers-and-clients'
prepare="${three}/host-1/1-prepare.sh"
restore="${three}/host-1/2-restore.sh"
rewrite="${three}/host-1/3-rewrite.sh"
start="${three}/host-1/4-start.sh"
reattach="${three}/host-2/6-reattach.sh"
verify="${three}/host-1/8-verify.sh"
remove="${three}/host-1/5-remove.sh:host-2"
join="${three}/host-2/6-join.sh"
undo="${three}/rollback.sh@host-1"
fenced=(--fenced 'host-2,host-3')
data='data/pgedge/control-plane'

teardown() {
  end_world
}

# ---- paths and state

# data_path HOST [NAME] prints the host's data directory, or a path in it.
data_path() {
  printf '%s\n' "${WORLD}/disk/$1$(<"${WORLD}/state/host/$1/data")${2:+/$2}"
}

# here [NAME] is data_path for host-1.
here() {
  printf '%s\n' "${WORLD}/disk/host-1/${data}${1:+/$1}"
}

# run_dir HOST [NUMBER] prints the directory of that recovery on the host.
run_dir() {
  printf '%s\n' "$(data_path "$1" plan-recovery)"/*-????????????-"${2:-1}"
}

# has_step HOST STEP [NUMBER]: the host's record of that recovery has the step.
has_step() {
  list_recorded_steps "$(run_dir "$1" "${3:-1}")/steps" | grep -qxF -- "$2"
}

# erase_step HOST STEP makes it look as if the host had never recorded the step.
erase_step() {
  sed -i "/^$2 /d" "$(run_dir "$1")/steps"
}

get_state() {
  cat -- "${WORLD}/state/$1"
}

# get_revision FILE prints the revision of a fake snapshot or database.
get_revision() {
  sed -n 's/^revision=//p' -- "$1"
}

# ---- starting points

# world_before BUNDLE/SCRIPT builds the world in which that script is the next one.
world_before() {
  local name
  name=$(bundle_of "$1")
  world_for "${name}" "${1#"${name}/"}"
}

# world_after BUNDLE/SCRIPT builds the world in which that script has just been applied.
world_after() {
  local -a earlier
  bundle=$(bundle_of "$1")
  plan="${GENERATED}/${bundle}/plan.json"
  mapfile -t earlier < <(list_scripts_before "$1")
  play "${earlier[@]}" "${1#"${bundle}/"}"
}

# Phase 2 has to run etcdutl, as when phase 1 has saved its snapshot a second time.
world_before_full_restore() {
  world_before "${restore}"
  rm -r -- "$(run_dir host-1)/new"
}

# host-2 has been reattached, and host-3 has been removed.
world_with_two_voters() {
  world_after "${reattach}"
  cache_world applied "${three}/host-1/5-remove.sh:host-3"
}

# Compiles the bundle `seven`: seven servers, of which host-1 to host-3 have survived.
compile_seven() {
  compile_variant seven "${three}" '.hosts = [range(1; 8) | {id: "host-\(.)", addresses: ["192.168.104.\(.)"],
    mode: "server", state: (if . <= 3 then "alive" else "returning" end)}]'
}

# ---- events

lose_hosts() {
  local host
  for host in "$@"; do switch_off "${host}"; done
}

# set_control_plane HOST STATE powers the host on, with its Control Plane in a state of world/cluster.bash.
set_control_plane() {
  set_state "host/$1/power" on
  set_state "host/$1/cp" "$2"
  set_state "host/$1/api" up
}

# stop_container HOST ends the host's Control Plane, and Swarm has not started it again.
stop_container() {
  set_state "host/$1/cp" off
  set_state "host/$1/container" ''
}

# add_member CLUSTER NUMBER [started|unstarted] [IS_LEARNER] lists host-NUMBER as an etcd member.
add_member() {
  printf '%015d|%s|host-%s|https://192.168.104.%s:2380|https://192.168.104.%s:2379|%s\n' \
    "$2" "${3:-started}" "$2" "$2" "$2" "${4:-false}" >>"${WORLD}/state/members/$1"
}

uninstall() {
  [[ -d "${WORLD}/bin" ]] || cp -a -- "${WORLD_SUITE}/bin" "${WORLD}/bin"
  rm -- "${WORLD}/bin/$1"
}

clear_faults() {
  rm -f -- "${WORLD}"/faults/*
}

clear_journal() {
  : >"${WORLD}/journal"
}

# ---- running a script

# refused STATUS MESSAGE BUNDLE/SCRIPT: with --apply and the usual options, it reports that error and changes nothing.
refused() {
  options_for "$3"
  refused_with "$@" "${OPTIONS_FOR[@]}"
}

# refused_with STATUS MESSAGE BUNDLE/SCRIPT [OPTION...] is like refused, with exactly these options.
refused_with() {
  fingerprint >"${WORLD}/tmp/before"
  fails "$@"
  assert_equal "$(changes)" ''
  assert_unchanged "${WORLD}/tmp/before"
}

# fails STATUS MESSAGE BUNDLE/SCRIPT [OPTION...]: with --apply, it reports that error and a fix, possibly part-way.
fails() {
  clear_journal
  : >"${WORLD}/oversleep"
  run_script "$3" --apply "${@:4}"
  rm -- "${WORLD}/oversleep"
  assert_refuses "$1" "$2"
  assert_output --partial '  Fix: '
  assert_sound
}

# allowed BUNDLE/SCRIPT [OPTION...]: the dry run passes.
allowed() {
  run_script "$1" "${@:2}"
  assert_ended 3
  assert_sound
}

# applied BUNDLE/SCRIPT [OPTION...]: with --apply, it succeeds.
applied() {
  run_script "$1" --apply "${@:2}"
  assert_ended 0
  assert_sound
  settle
}

# already_done BUNDLE/SCRIPT [OPTION...]: with --apply, it finds nothing to do.
already_done() {
  clear_journal
  applied "$@"
  assert_output --partial 'Already done. Next: '
  assert_equal "$(changes)" ''
}

# recover HOST [OPTION...] powers the host on, and runs the recover.sh of the world's bundle there.
recover() {
  switch_on "$1"
  run on_machine "$1" "${GENERATED}/${bundle}/recover.sh" "${@:2}"
  settle
}

# recovered HOST MESSAGE [OPTION...]: recover.sh --yes succeeds there, and its last line has that message.
recovered() {
  recover "$1" --yes "${@:3}"
  assert_ended 0
  [[ "${lines[-1]}" == *"$2"* ]] || fail "the last line does not contain '$2': ${output}"
  assert_sound
}

# undecided DATABASE [OPTION...]: recover.sh --yes on host-1 gets to the end, where that database needs a decision.
undecided() {
  recover host-1 --yes "${@:2}"
  assert_ended 3
  assert_line --index -1 --partial "$1 still needs your decision"
  assert_sound
}

# Prints the ID with which the latest output offers to accept a database's findings.
get_acceptance_id() { sed -n 's/.*bash recover.sh --accept //p' <<<"${output}" | tail -n 1; }

# type_on HOST 'BUNDLE/SCRIPT [OPTION...]' [LINE...] powers the host on, runs the command in a terminal there, and types
# these lines.
type_on() {
  switch_on "$1"
  mkdir -p "${WORLD_MEMORY}"
  WORLD_HOST="$1" run timeout 900 script --quiet --return --echo never --command \
    "'${WORLD_HOME}/enter' bash '${GENERATED}'/$2" /dev/null < <(if (($# > 2)); then printf '%s\n' "${@:3}"; fi) 3>&-
  settle
}

# run_function BUNDLE/SCRIPT CODE runs the code in place of the script's preflight checks.
run_function() {
  find_script "$1"
  mkdir -p "${WORLD}/tmp/folder"
  {
    head -n -1 -- "${SCRIPT}"
    printf 'preflight() {\n%s\nexit\n}\nmain "$@"\n' "$2"
  } >"${WORLD}/tmp/folder/function.sh"
  run on_machine "${HOST}" "${WORLD}/tmp/folder/function.sh" "${SCRIPT_OPTIONS[@]}"
}

# ---- assertions

# From here on, the world records its changes for assert_usual_changes.
record_changes() {
  mkdir -- "${WORLD}/changes"
}

# The scripts have made every change that they list without a condition, and none that they list as rare.
assert_usual_changes() {
  local problems
  problems=$(cd "${TEST_HOME}/.." && test/tools/node test/changes/check.ts --usual "${WORLD}/changes") || fail "${problems}"
}

assert_fix() {
  grep -F '  Fix: ' <<<"${output}" | grep -qF -- "$1" || fail "the fix does not contain '$1': ${output}"
}

# assert_voters HOST...: these are exactly the members of the restored cluster, and all of them vote.
assert_voters() {
  assert_equal "$(members_now | cut -d '|' -f 1,2,5 | sort)" "$(printf 'started|%s|false\n' "$@")"
}

save_data_tree() {
  data_tree "$1" >"${BATS_TEST_TMPDIR}/tree-$1"
}

# The host's disk is as save_data_tree found it, apart from plan-recovery/.
assert_same_data_tree() {
  data_tree "$1" | diff "${BATS_TEST_TMPDIR}/tree-$1" -
}

# Prints everything about the services and nodes that a recovery changes temporarily.
get_swarm_settings() (
  cd "${WORLD}/state" || return
  grep -r '' service node --include={env,mounts,labels,delay,mark} | sort
)

# assert_file_contains FILE TEXT
assert_file_contains() {
  grep -qF -- "$2" "$1" || fail "$1 does not contain: $2"
}
