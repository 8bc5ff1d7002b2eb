# shellcheck shell=bash
# A world for one test: builds it from a plan, carries scripts to its machines and runs them there,
# and says what must be so afterwards.
bats_require_minimum_version 1.5.0
bats_load_library bats-support
bats_load_library bats-assert

# The tests are in folders next to each other: scripts, steps and hazards.
TEST_HOME="${BATS_TEST_DIRNAME%/*}"
export WORLD_SUITE="${BATS_SUITE_TMPDIR:-/nowhere}/world-suite"
export WORLD_HOME="${WORLD_SUITE}/world"
GENERATED="${GENERATED:-${TEST_HOME%/*}/.cache/bundles}"
if [[ ! -d "${GENERATED}" ]]; then
  echo 'no bundles: run the tests with test/scripts/run.sh, which compiles them' >&2
  exit 1
fi
# Where its machines can see them. When bats looks for the tests, this copy has not been made yet.
if [[ -d "${WORLD_SUITE}/bundles" ]]; then GENERATED="${WORLD_SUITE}/bundles"; fi
WORLD="${BATS_TEST_TMPDIR:-/nowhere}/world"
export WORLD WORLD_SHARED="${BATS_RUN_TMPDIR}"
# /dev/shm of its machines, for the scripts' secrets.
export WORLD_MEMORY="/dev/shm/plan-world.${BATS_RUN_TMPDIR##*-}.${BATS_SUITE_TEST_NUMBER:-0}-$$"

# ---- building

# build_world BUNDLE: the incident of the bundle's plan: what survived runs without quorum, what is
# lost is off. BUNDLE is a directory below generated/.
build_world() {
  bundle="$1"
  plan="${GENERATED}/${bundle}/plan.json"
  kept raise_world
}

# untraced: bats follows each command of a test, to say where it failed. In a subshell that builds the
# world this costs as much as the work, and in a loop over the journal forty times as much.
untraced() {
  trap - DEBUG
  set +T
}

raise_world() {
  rm -rf -- "${WORLD:?}"
  in_world build_cluster "${plan}"
  if [[ -z "${WORLD_INTACT:-}" ]]; then in_world cause_incident; fi
}

# compile_variant NAME EXAMPLE JQ_FILTER compiles a changed copy of an example's inventory as the bundle NAME,
# once per test run.
compile_variant() (
  local name="$1" example="$2" filter="$3"
  exec {lock}>"${WORLD_SUITE}/played/${name}.lock"
  flock "${lock}"
  if [[ -d "${GENERATED}/${name}" ]]; then return 0; fi
  cd "${TEST_HOME}/.." || return
  jq "${filter}" "generated/${example}/inventory.json" >"${BATS_TEST_TMPDIR}/inventory.json"
  node --import tsx compiler/cli.ts compile "${BATS_TEST_TMPDIR}/inventory.json" --out "${GENERATED}/${name}" --no-lint
)

# kept COMMAND...: runs it once for all tests of this run; the others get a copy of the world it has
# made.
kept() {
  local key lock place
  key=$(printf '%s\n' "${bundle}" "${WORLD_GENERATION:-}" "${WORLD_VARIANT:-}" "${WORLD_INTACT:-}" "$@" \
    | cksum)
  place="${WORLD_SUITE}/played/${key// /-}"
  exec {lock}>"${place}.lock"
  flock "${lock}"
  if [[ -d "${place}" ]]; then
    rm -rf -- "${WORLD:?}"
    copied "${place}" "${WORLD}"
  else
    "$@"
    rm -rf -- "${place}.new"
    copied "${WORLD}" "${place}.new"
    mv -- "${place}.new" "${place}"
  fi
  exec {lock}>&-
}

# copied FROM TO: a world, with its seals.
copied() (
  untraced
  # shellcheck source=test/scripts/world/copy.bash
  source "${WORLD_HOME}/copy.bash"
  copy_world "$1" "$2"
)

# ---- acting in it

# in_world FUNCTION ARGUMENT... runs a function of the world's model.
in_world() (
  untraced
  # shellcheck source=test/scripts/world/outside.bash
  source "${WORLD_HOME}/outside.bash"
  "$@"
)

# Lets time pass until nothing is in progress.
settle() {
  mkdir -p "${WORLD_MEMORY}"
  in_world settle_events
}

# pass_time SECONDS
pass_time() { in_world tick "$1"; }

# Each of these takes a HOST.
switch_on() { in_world switched_on "$1" && settle; }
switch_off() { in_world switched_off "$1" && settle; }
reboot_host() { in_world rebooted "$1" && settle; }
replace_machine() { in_world replaced "$1" && switch_on "$1"; }

# pin FILE gives it the checksum that the inventory names.
pin() { in_world pin_snapshot "$1"; }

# find_script BUNDLE/SCRIPT: its file, into SCRIPT; where it runs, into HOST.
find_script() {
  SCRIPT="${GENERATED}/$1"
  HOST=$(sed -n 's/^# .*Run as root on \([^ ]*\) (.*/\1/p; /^$/q' "${SCRIPT}")
}

# run_script BUNDLE/SCRIPT [OPTION...]: on its host. Like run; what it says is in output.
run_script() {
  find_script "$1"
  shift
  run on_machine "${HOST}" "${SCRIPT}" "$@"
}

# What an operator's shell has in its environment besides, for a test to set.
WORLD_SHELL_ENV=('SHLVL=1')

# on_machine HOST FILE [OPTION...]: the bash of that machine runs the file.
on_machine() {
  local status=0
  mkdir -p "${WORLD_MEMORY}"
  rm -f -- "${WORLD}"/processes/* "${WORLD}/left"
  WORLD_HOST="$1" timeout -k 5 "${WORLD_LIMIT:-900}" "${WORLD_HOME}/enter" \
    "${WORLD_SHELL_ENV[@]}" bash "${@:2}" <"${WORLD_INPUT:-/dev/null}" 3>&- || status=$?
  if [[ -e "${WORLD}/unsupported" ]]; then
    printf 'WORLD: %s\n' "$(<"${WORLD}/unsupported")"
    return 97
  elif [[ -s "${WORLD}/left" ]]; then
    printf 'It has left a process: %s\n' "$(<"${WORLD}/left")"
  fi
  return "${status}"
}

# options_for BUNDLE/SCRIPT: what an operator adds: who stays off, and the Swarm's token.
options_for() {
  local script="${GENERATED}/$1" host off='' own
  OPTIONS_FOR=()
  if grep -q '^#   --fenced ' "${script}"; then
    IFS= read -r own <"${WORLD}/state/recovery"
    for host in $(in_world hosts); do
      [[ "${host}" == "${own}" || "$(<"${WORLD}/state/host/${host}/cp")" != off ||
        "$(<"${WORLD}/state/host/${host}/mode")" == client ]] || off+="${off:+,}${host}"
    done
    if [[ -n "${off}" ]]; then OPTIONS_FOR+=(--fenced "${off}"); fi
  fi
  if grep -q '^#   --swarm-token-file ' "${script}"; then
    if grep -q '^#   --swarm-token-file .* worker ' "${script}"; then
      OPTIONS_FOR+=(--swarm-token-file /root/worker-token)
    else
      OPTIONS_FOR+=(--swarm-token-file /root/manager-token)
    fi
  fi
}

# ---- playing a plan up to a turn

# bundle_of PATH: the bundle of a script, both below generated/.
bundle_of() {
  local folder="${1%/*}"
  while [[ ! -e "${GENERATED}/${folder}/plan.json" ]]; do
    folder="${folder%/*}"
  done
  printf '%s\n' "${folder}"
}

# script_of ROLE [SUBJECT]: the path of that script in the bundle.
script_of() {
  jq -r --arg role "$1" --arg subject "${2:-}" '.scripts
    | map(select(.role == $role and ($subject == "" or .subject == $subject)))[0].path' "${plan}"
}

# way_to BUNDLE/SCRIPT: the scripts that come before it, one a line. Of an if-needed turn, the
# other ways of its host are left out.
way_to() {
  jq -r --arg path "${1#"${bundle}/"}" '
    [.scripts[] | select(.order != null)] as $turns
    | ($turns[] | select(.path == $path)) as $turn
    | $turns[] | select(.order < $turn.order)
    | select(.when == "always" or (.subject == $turn.subject and $turn.when == "if-needed"))
    | select($turn.when == "always" or .subject != $turn.subject
        or (.role | IN("reattach", "client") | not))
    | .path' "${plan}"
}

# play SCRIPT...: the world of the bundle after these scripts, each run with --apply on its machine,
# one after the other.
play() {
  if (($# == 0)); then
    build_world "${bundle}"
  else
    kept play_last "$@"
  fi
}

play_last() {
  local -a scripts=("$@")
  play "${scripts[@]:0:$#-1}"
  act_on "${scripts[-1]}"
}

# act_on SCRIPT: the operator goes to the machine and runs it.
act_on() {
  prepare_machine "$1"
  run_script "${bundle}/$1" --apply "${OPTIONS_FOR[@]}"
  [[ "${status}" == 0 ]] || fail "on the way: $1 ended with ${status}
${output}"
  settle
}

# prepare_machine SCRIPT: its machine is on, and those of the hosts that it is about; one that is removed is off.
# The options are at hand.
prepare_machine() {
  local role host subject
  read -r role host subject < <(jq -r --arg path "$1" '.scripts[] | select(.path == $path)
    | "\(.role) \(.host) \(.subject)"' "${plan}")
  switch_on "${host}"
  case "${role}" in
    remove) in_world switched_off "${subject}" ;;
    clients)
      for host in $(jq -r '.cluster.hosts[] | select(.mode == "client" and .state != "gone").id' "${plan}"); do
        switch_on "${host}"
      done
      ;;
    *) switch_on "${subject}" ;;
  esac
  options_for "${bundle}/$1"
}

# world_for BUNDLE SCRIPT: a world in which the script is the next one.
world_for() {
  local -a way=()
  bundle="$1"
  plan="${GENERATED}/${bundle}/plan.json"
  mapfile -t way < <(way_to "$1/$2")
  play "${way[@]}"
  prepare_machine "$2"
}

# killed_at WHEN BUNDLE/SCRIPT [OPTION...]: run with --apply and killed there, as by a power cut.
killed_at() {
  printf '%s\n' "$1" >"${WORLD}/die"
  run_script "$2" --apply "${@:3}"
  rm -f -- "${WORLD}/die"
  assert_ended 137
  end_world
  settle
}

# look_act_again BUNDLE/SCRIPT: a look changes nothing and leaves nothing behind; acting works, and runs what
# the page says; a second run changes nothing.
look_act_again() {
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
  remember applied
  settle

  fingerprint | lasting >"${WORLD}/tmp/before"
  : >"${WORLD}/journal"
  options_for "$1"
  run_script "$1" --apply "${OPTIONS_FOR[@]}"
  assert_ended 0
  settle
  fingerprint | lasting | diff "${WORLD}/tmp/before" - || fail "a second run has changed this: ${output}"
  assert_sound
  remember again
}

# remember NAME: what a script has said, for the tests that get a copy of this world.
remember() {
  mkdir -p "${WORLD}/said"
  printf '%s\n' "${output}" >"${WORLD}/said/$1"
}

# proved BUNDLE/SCRIPT [PLACE]: the world after look_act_again, played once for all tests. PLACE makes the
# world in which the script is the next one, if not the scripts before it do.
proved() {
  bundle=$(bundle_of "$1")
  plan="${GENERATED}/${bundle}/plan.json"
  kept prove "${1#"${bundle}/"}" "${2:-world_for}"
}

prove() {
  "$2" "${bundle}" "$1"
  look_act_again "${bundle}/$1"
}

# ---- what was done

# journal [PATTERN]: calls, one a line: HOST: NAME ARGUMENT...; M marks what changed the world.
journal() (
  untraced
  local field line=''
  while IFS= read -r -d '' field; do
    if [[ "${field}" == $'\x1e' ]]; then
      printf '%s\n' "${line# }"
      line=''
    else
      printf -v line '%s %q' "${line}" "${field}"
    fi
  done <"${WORLD}/journal"
)

# changes: what changed the world, in order, as a person would type it.
changes() {
  journal | sed -n 's/^M [^ ]* //p'
}

# fingerprint [tree]: the world as a list of files with their sums. Left out: what is bound to the
# moment (logs, clocks, names of containers), and leftovers a killed attempt may leave behind.
fingerprint() {
  (
    cd "${WORLD}" || exit 1
    find disk -mindepth 1 -printf '%p|%y|%m|%u|%g|%l\n' | sort
    find disk -type f -print0 | sort -z | xargs -0 sha256sum
    find state -type f -print0 | sort -z | xargs -0 sha256sum
  )
}

# data_tree HOST: what a host's data directory holds, without the plan's own folder.
data_tree() {
  (
    cd "${WORLD}/disk/$1" || exit 1
    find . \( -path '*/plan-recovery' -o -path ./var/lib/docker \) -prune -o -mindepth 1 \
      -printf '%p|%y|%m|%u|%g\n' | sort
    find . \( -path '*/plan-recovery' -o -path ./var/lib/docker \) -prune -o -type f -print0 | sort -z | xargs -0 sha256sum
  )
}

# lasting: of a fingerprint, what must be the same however often the script was interrupted.
lasting() {
  grep -vE -e 'plan-recovery/(log|seal|[^/]*/old-logins)(\||$)|/attempt-|plan-recovery/snapshots|/specs/' \
    -e '-join-[^/]*\.done(\||$)' -e '  state/(members/|job|names|(task|boot)-number)' \
    -e '  state/(host/[^/]*/(seen|container|api|forced-mode|cluster|swarm-next)|service/[^/]*/task)'
}

# members_now: the recovered cluster, without ids that chance makes.
members_now() {
  local current
  { IFS= read -r current <"${WORLD}/state/current"; } 2>/dev/null || return 0
  cut -d '|' -f 2- "${WORLD}/state/members/${current}"
}

assert_ran() {
  if ! journal | grep -qE -- "$1"; then
    journal | batslib_decorate "never ran: $1" | fail
  fi
}

assert_not_ran() {
  if journal | grep -qE -- "$1"; then
    journal | grep -E -- "$1" | batslib_decorate "ran: $1" | fail
  fi
}

# assert_order PATTERN...: each first occurrence after the one before it.
assert_order() {
  local pattern line last=0
  for pattern in "$@"; do
    line=$(journal | grep -nE -m 1 -- "${pattern}" | cut -d: -f1)
    if [[ -z "${line}" ]] || ((line <= last)); then
      journal | batslib_decorate "not in this order: ${pattern}" | fail
    fi
    last="${line}"
  done
}

# assert_unchanged FINGERPRINT_FILE
assert_unchanged() {
  if ! diff <(fingerprint) "$1" >"${WORLD}/tmp/diff"; then
    batslib_decorate 'the world has changed' <"${WORLD}/tmp/diff" | fail
  fi
}

# assert_ended STATUS: the script just run; if not, all it said.
assert_ended() {
  if [[ "${status}" != "$1" ]]; then
    batslib_decorate "ended with ${status}, not $1" <<<"${output}" | fail
  fi
}

# assert_refuses STATUS SENTENCE: what was just run.
assert_refuses() {
  assert_ended "$1"
  assert_output --partial "$2"
}

# assert_sound: laws of the world nothing may break, and no secret shown to anyone.
assert_sound() {
  if [[ -e "${WORLD}/violations" ]]; then
    batslib_decorate 'never to be done' <"${WORLD}/violations" | fail
  fi
  local secrets='secret-of-|database-secret|0s3cr3t|43fd95d275b5d48a4414c0df0b6b8b87'
  if tr '\0' ' ' <"${WORLD}/journal" | grep -qE "${secrets}"; then
    tr '\0\036' ' \n' <"${WORLD}/journal" | grep -E "${secrets}" \
      | batslib_decorate 'a secret in an argument list' | fail
  fi
  find "${WORLD}/disk" -type f -path '*/plan-recovery/*' ! -path '*/before*/*' ! -path '*/attempt-*' ! -name '*.tar' \
    ! -path '*/undone*' ! -path '*/copy/*' ! -name '*.db' ! -path '*/half/*' ! -path '*/new/*' -print0 \
    | xargs -0 -r grep -lE "${secrets}" >"${WORLD}/tmp/secrets" || true
  if [[ -s "${WORLD}/tmp/secrets" ]]; then
    batslib_decorate 'a secret in a file of ours' <"${WORLD}/tmp/secrets" | fail
  fi
  if [[ "${output:-}" =~ ${secrets} ]]; then fail 'a secret in what the script says'; fi
  if find "${WORLD}/disk" -path '*/plan-recovery/log' ! -perm 600 | grep -q .; then
    fail 'a log others can read'
  fi
  if [[ -n "$(find "${WORLD_MEMORY}" -mindepth 1)" ]]; then fail 'something is left in memory'; fi
  if [[ -s "${WORLD}/left" ]]; then fail 'a process is left'; fi
}

# end_world: what a test leaves in memory.
end_world() {
  rm -rf -- "${WORLD_MEMORY:?}"
}

# fault PATTERN ACTION TEXT [TIMES]: calls that match NAME ARGUMENT... fail, hang, answer or are late.
fault() {
  local -a there=("${WORLD}"/faults/*)
  printf '%s\n%s\n%s\n%s\n' "$1" "$2" "${3:-}" "${4:-0}" >"${WORLD}/faults/${#there[@]}-${RANDOM}"
}

# set_state FILE TEXT
set_state() {
  if [[ "$1" == */* ]]; then mkdir -p "${WORLD}/state/${1%/*}"; fi
  printf '%s\n' "$2" >"${WORLD}/state/$1"
}
