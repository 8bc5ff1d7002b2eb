# shellcheck shell=bash
# Simulates sleep: it returns at once, and advances the simulated clock by at least a second.

is_mutation() { false; }

respond() {
  local seconds="${1%%.*}" file idle=0 last_change='' change
  ((seconds > 0)) || seconds=1
  # After 15 sleeps without a change, the script's wait will probably time out. Advance the clock further than asked, so
  # that the timeout is reached in fewer polls.
  if [[ -e "${WORLD}/oversleep" ]]; then
    read -r change <"${WORLD}/count"
    read -r last_change idle <"${WORLD}/oversleep" || true
    [[ "${change}" == "${last_change}" ]] || idle=0
    printf '%s %s\n' "${change}" "$((idle + 1))" >"${WORLD}/oversleep"
    if ((idle >= 15)); then seconds=$((seconds + idle)); fi
  fi
  local -a waiting=("${WORLD}"/pending/*)
  for file in "${STATE_DIR}"/service/*/task-state; do
    if is "${file#"${STATE_DIR}/"}" rejected; then waiting+=("${file}"); fi
  done
  if ((${#waiting[@]} > 0)) || [[ -e "${STATE_DIR}/replicated" ]]; then
    load_model
    tick "${seconds}"
  else
    advance_clock "${seconds}"
  fi
}
