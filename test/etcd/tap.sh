# shellcheck shell=bash
# shellcheck disable=SC2154  # machine.sh sets work
# Assertions that print TAP. A failure does not stop the test, because each step builds on the one before.
count=0 failed=0

# check DESCRIPTION COMMAND...
check() {
  local description="$1"
  count=$((count + 1))
  if "${@:2}"; then
    echo "ok ${count} - ${description}"
  else
    printf 'not ok %d - %s\n# %s\n' "${count}" "${description}" "${*:2}"
    sed 's/^/# /' "${work}/output"
    failed=$((failed + 1))
  fi
}

expect_equal() {
  local expected="$1" actual="$2" description="$3"
  check "${description}" test "${expected}" = "${actual}"
}

# expect_exit STATUS DESCRIPTION SCRIPT ARGUMENT... runs the script through the command in `launcher`.
expect_exit() {
  local expected="$1" description="$2"
  "${launcher[@]}" bash -- "${@:3}" >"${work}/output" 2>&1 </dev/null
  expect_equal "${expected}" "$?" "${description}"
}

expect_output() {
  local text="$1"
  check "it prints: ${text}" grep -qF -- "${text}" "${work}/output"
}

print_summary() {
  printf '1..%d\netcd: %d passed, %d failed\n' "${count}" "$((count - failed))" "${failed}"
  ((failed == 0))
}
