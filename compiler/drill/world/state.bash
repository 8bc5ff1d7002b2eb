# shellcheck shell=bash
# Reads and writes the simulation's state: small files below WORLD/state, so that tests can edit and compare it. Every
# call of a fake program loads this file, and starting processes dominates the cost of a test. That is why the
# simulation's functions return values in variables instead of printing them.
STATE_DIR="${WORLD}/state"
HOSTS=("${STATE_DIR}"/host/*)
HOSTS=("${HOSTS[@]##*/}")

# The simulated time is the real time plus the seconds that scripts have slept or waited.
read -r UPTIME _ <"${WORLD}/uptime"
UPTIME="${UPTIME%%.*}"
printf -v CLOCK '%(%s)T' -1
CLOCK=$((CLOCK + UPTIME - 100000))

# take VARIABLE FILE [DEFAULT] reads the first line of a state file.
take() {
  if [[ -e "${STATE_DIR}/$2" ]]; then
    IFS= read -r "${1?}" <"${STATE_DIR}/$2" || true
  else
    printf -v "$1" '%s' "${3:-}"
  fi
}

# put FILE TEXT writes a state file.
put() {
  printf '%s\n' "$2" >"${STATE_DIR}/$1"
}

# is FILE VALUE... succeeds if the state file contains one of the values. A missing file counts as ''.
is() {
  local actual expected
  take actual "$1"
  for expected in "${@:2}"; do
    if [[ "${actual}" == "${expected}" ]]; then return 0; fi
  done
  return 1
}

# Fails the test, because a script has made a call that the fake programs do not implement.
unsupported() {
  printf 'not simulated: %s %s\n' "${COMMAND:-}" "$1" | tee -a "${WORLD}/unsupported" >&2
  exit 97
}

# Records something that a recovery must never do.
violation() {
  printf '%s\n' "$1" >>"${WORLD}/violations"
}

# Loads the files in model/, which simulate how the cluster reacts to a change. Read-only calls do not need them.
load_model() {
  local file
  if declare -F tick >/dev/null; then return 0; fi
  for file in "${WORLD_HOME}"/{cluster.bash,model/*.bash}; do
    # shellcheck source=/dev/null
    source "${file}"
  done
}

# Advances the simulated clock. Its file is mounted at /proc/uptime, so it must be overwritten in place.
advance_clock() {
  local seconds="$1"
  read -r UPTIME _ <"${WORLD}/uptime"
  UPTIME=$((${UPTIME%%.*} + seconds))
  CLOCK=$((CLOCK + seconds))
  printf '%s.00 500.00\n' "${UPTIME}" 1<>"${WORLD}/uptime"
}

# Sets DATA to the host's data directory, as seen from outside its machine.
data_of() {
  take DATA "host/$1/data"
  DATA="${WORLD}/disk/$1${DATA}"
}
