# shellcheck shell=bash
# shellcheck disable=SC2154  # bats sets the variables
bats_require_minimum_version 1.5.0
bats_load_library bats-support
bats_load_library bats-assert

# write_script CODE writes a script that has the base functions, and sets SCRIPT to it.
write_script() {
  SCRIPT="${BATS_TEST_TMPDIR}/script.sh"
  {
    cat -- "${BATS_TEST_DIRNAME}"/../../templates/functions/01-base/*.sh
    printf '%s\n' 'set -euo pipefail' 'exec 3>&1' 'export LC_ALL=C' "SELF='${SCRIPT}'" "$1"
  } >"${SCRIPT}"
}

# call CODE runs the code with the base functions.
call() {
  write_script "$1"
  run bash "${SCRIPT}"
}

# wait_until COMMAND...
wait_until() {
  local deadline=$((SECONDS + 60))
  until "$@"; do
    ((SECONDS < deadline)) || fail "timed out waiting for: $*" || return
    sleep 0.1
  done
}
