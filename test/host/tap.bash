# shellcheck shell=bash
# Prints TAP for the tests that tell one long story, which bats would cut into separate processes. A failure does not
# stop the test. It shows the end of the files in TAP_EVIDENCE.
# shellcheck source=test/tools/shell-errors.bash
source "${BASH_SOURCE[0]%/*}/../tools/shell-errors.bash"
TAP_EVIDENCE=("${WORK}/output")
tap_count=0 tap_failed=0

# check DESCRIPTION COMMAND...
check() {
  local description="$1"
  tap_count=$((tap_count + 1))
  if "${@:2}" && ! find_shell_errors "${TAP_EVIDENCE[@]}"; then
    echo "ok ${tap_count} - ${description}"
  else
    printf 'not ok %d - %s\n# %s\n' "${tap_count}" "${description}" "${*:2}"
    tail -qn 100 -- "${TAP_EVIDENCE[@]}" | sed 's/^/# /'
    tap_failed=$((tap_failed + 1))
  fi
}

expect_equal() {
  local expected="$1" actual="$2" description="$3"
  check "${description}" test "${expected}" = "${actual}"
}

expect_text() {
  local text="$1"
  check "prints: ${text}" grep -qF -- "${text}" "${TAP_EVIDENCE[@]}"
}

# Prints the line that .ci/run counts, and fails if a check has.
print_summary() {
  local suite="$1"
  printf '1..%d\n%s: %d passed, %d failed\n' "${tap_count}" "${suite}" "$((tap_count - tap_failed))" "${tap_failed}"
  ((tap_failed == 0))
}
