# The record of finished steps: the file `steps` in a recovery's directory. It lets an interrupted script continue.
# Each line is `STEP TIME [RESULT]`, or `STEP forgotten` if the step has to run again. A later line replaces an earlier
# one. A script that finishes is recorded under the name of its job, such as `restore`.

# Adds a step to the record, with an optional result.
record_step() {
  local name="$1" result="${2:-}"
  local now
  now=$(date +%s)
  run append_line "${RUN_DIR}/steps" "${name} ${now}${result:+ ${result}}"
}

# Adds a step to the record, unless it is there already.
record_step_once() {
  local name="$1"
  if ! has_recorded_step "${name}"; then record_step "${name}"; fi
}

# Withdraws the given steps from the record, so that they run again.
forget_steps() {
  local name
  for name in "$@"; do
    if has_recorded_step "${name}"; then run append_line "${RUN_DIR}/steps" "${name} forgotten"; fi
  done
}

# Succeeds if the record has the given step.
has_recorded_step() {
  local name="$1"
  local -A RECORDED
  load_step_record || abort
  [[ -n "${RECORDED["${name}"]:-}" ]]
}

# Prints when a step was recorded, in seconds since 1970. Prints 0 if the record does not have the step.
get_step_time() {
  local name="$1"
  local entry
  local -A RECORDED
  load_step_record || return
  entry="${RECORDED["${name}"]:-0}"
  echo "${entry%% *}"
}

# Reads the record in RUN_DIR into RECORDED, which maps each step to `TIME [RESULT]`. The caller declares that array.
load_step_record() {
  local name='' entry
  RECORDED=()
  load_steps_of_earlier_release || return
  if [[ ! -e "${RUN_DIR}/steps" ]]; then return 0; fi
  # bash takes a read error for the end of the file, so cat has to tell the two apart.
  if ! read -r _ 2>/dev/null <"${RUN_DIR}/steps"; then cat -- "${RUN_DIR}/steps" >/dev/null || return; fi
  while read -r name entry || [[ -n "${name}" ]]; do
    case "${entry}" in
      '') ;; # a power cut has torn this line
      [0-9]*) RECORDED["${name}"]="${entry}" ;;
      *) RECORDED["${name}"]='' ;;
    esac
  done <"${RUN_DIR}/steps"
}
