# shellcheck shell=bash
# The bats interface to the fake world: builds one for each test, and runs scripts on its machines.
bats_require_minimum_version 1.5.0
bats_load_library bats-support
bats_load_library bats-assert
load ../tools/shell-errors
load ../scripts/world/replay
load ../scripts/world/assertions

TEST_HOME="${BATS_TEST_DIRNAME%/*}"
export WORLD_SUITE="${BATS_SUITE_TMPDIR:-/nowhere}/world-suite"
export WORLD_HOME="${WORLD_SUITE}/world"
GENERATED="${GENERATED:-${TEST_HOME%/*}/.cache/bundles}"
if [[ ! -d "${GENERATED}" ]]; then
  echo 'no bundles: run the tests with test/scripts/run.sh, which compiles them' >&2
  exit 1
fi
# The machines see only the suite's copy, which does not exist yet while bats collects the tests.
if [[ -d "${WORLD_SUITE}/bundles" ]]; then GENERATED="${WORLD_SUITE}/bundles"; fi
WORLD="${BATS_TEST_TMPDIR:-/nowhere}/world"
export WORLD WORLD_SHARED="${BATS_RUN_TMPDIR}"
# /dev/shm of its machines, for the scripts' secrets.
export WORLD_MEMORY="${WORLD}.memory"

# ---- building

# build_world BUNDLE [SURVIVOR] builds the incident of an example: the survivors run without quorum, and the lost hosts
# are off. If the inventory declares no losses, only SURVIVOR, or else the first server, survives.
# With WORLD_INTACT set, the cluster stays healthy.
build_world() {
  bundle="$1"
  plan="${GENERATED}/${bundle}/plan.json"
  cache_world create_world "${2:-}"
}

# bats traces every command in order to report where a test failed. In loops that costs more than the work itself.
untraced() {
  trap - DEBUG
  set +T
}

create_world() {
  local survivor="$1"
  rm -rf -- "${WORLD:?}"
  jq --arg survivor "${survivor}" 'if $survivor == "" then . else .recovery.host = $survivor end' "${plan}" >"${WORLD}.json"
  in_world build_cluster "${WORLD}.json"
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
  test/tools/node compiler/cli.ts compile "${BATS_TEST_TMPDIR}/inventory.json" --out "${GENERATED}/${name}" --no-lint
)

# cache_world COMMAND... runs the command once per test run. Later callers get a copy of the resulting world.
cache_world() {
  local key lock place
  key=$(printf '%s\n' "${bundle}" "${WORLD_GENERATION:-}" "${WORLD_VARIANT:-}" "${WORLD_INTACT:-}" "$@" \
    | cksum)
  place="${WORLD_SUITE}/played/${key// /-}"
  exec {lock}>"${place}.lock"
  flock "${lock}"
  if [[ -d "${place}" ]]; then
    rm -rf -- "${WORLD:?}"
    clone_world "${place}" "${WORLD}"
  else
    "$@"
    rm -rf -- "${place}.new"
    clone_world "${WORLD}" "${place}.new"
    mv -- "${place}.new" "${place}"
  fi
  exec {lock}>&-
}

# clone_world FROM TO copies a world, keeping its records of phase 1 valid.
clone_world() (
  untraced
  # shellcheck source=compiler/drill/world/copy.bash
  source "${WORLD_HOME}/copy.bash"
  copy_world "$1" "$2"
)

# ---- acting in it

# in_world FUNCTION ARGUMENT... runs a function of the world's model.
in_world() (
  untraced
  # shellcheck source=compiler/drill/world/outside.bash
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

# move_machine HOST... restarts each machine in the network 192.168.204.0, or leaves it off.
move_machine() {
  local host address power
  for host in "$@"; do
    read -r address <"${WORLD}/state/host/${host}/addresses"
    read -r power <"${WORLD}/state/host/${host}/power"
    switch_off "${host}"
    in_world moved "${host}" "192.168.204.${address##*.}"
    if [[ "${power}" == on ]]; then switch_on "${host}"; fi
  done
}

# pin FILE gives it the checksum that the inventory names.
pin() { in_world pin_snapshot "$1"; }

# find_script BUNDLE/SCRIPT sets SCRIPT to its file, HOST to the host that runs it, and SCRIPT_OPTIONS to the options that name
# the other hosts. SCRIPT is a path, then :TARGET if it acts on another host, and @HOST if it is in no host's folder.
find_script() {
  local name="$1" folder recovery_host
  SCRIPT="${GENERATED}/${name%%[:@]*}" SCRIPT_OPTIONS=()
  folder="${SCRIPT%/*}"
  HOST="${folder##*/}"
  if [[ "${name}" == *@* ]]; then HOST="${name#*@}" name="${name%@*}"; fi
  if [[ "${name}" == *:* ]]; then SCRIPT_OPTIONS+=(--target "${name#*:}"); fi
  if [[ "${SCRIPT}" == */[67]-*.sh ]] && grep -qs "^  \['--recovery-host'\]" "${SCRIPT}" \
    && grep -q "^readonly -a RECOVERY_HOSTS=(.* .*)" "${SCRIPT}"; then
    read -r recovery_host <"${WORLD}/state/recovery"
    SCRIPT_OPTIONS+=(--recovery-host "${recovery_host}")
  fi
}

# run_script BUNDLE/SCRIPT [OPTION...] runs it on its host. Like `run`, it sets status and output.
run_script() {
  find_script "$1"
  shift
  run on_machine "${HOST}" "${SCRIPT}" "${SCRIPT_OPTIONS[@]}" "$@"
}

# Additional variables in the operator's shell.
WORLD_SHELL_ENV=('SHLVL=1')

# on_machine HOST FILE [OPTION...] runs a file with that machine's bash.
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

# options_for BUNDLE/SCRIPT sets OPTIONS_FOR to what an operator would add: the fenced hosts and the join token.
options_for() {
  local script="${GENERATED}/${1%%[:@]*}" host off='' own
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

# Clears the machines' /dev/shm.
end_world() {
  rm -rf -- "${WORLD_MEMORY:?}"
}

# fault PATTERN ACTION [ARGUMENT] [TIMES] injects a fault into matching calls. See world/README.md.
fault() {
  local -a there=("${WORLD}"/faults/*)
  if [[ ! -e "${there[0]}" ]]; then there=(); fi
  printf '%s\n%s\n%s\n%s\n' "$1" "$2" "${3:-}" "${4:-0}" >"${WORLD}/faults/${#there[@]}-${RANDOM}"
}

# set_state FILE TEXT
set_state() {
  if [[ "$1" == */* ]]; then mkdir -p "${WORLD}/state/${1%/*}"; fi
  printf '%s\n' "$2" >"${WORLD}/state/$1"
}
