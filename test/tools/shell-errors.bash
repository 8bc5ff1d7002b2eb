# shellcheck shell=bash
# Makes an error of bash itself fail a test, even if the script has carried on.
SHELL_ERROR=$(<"${BASH_SOURCE[0]%/*}/../../compiler/drill/world/shell-error.regex")

# Prints the errors in these files, or in standard input. Fails if there are none.
find_shell_errors() { grep -ahsoP -- "${SHELL_ERROR}" "$@"; }

# In bats, this covers the output of every `run`.
if declare -F run bats_load_library >/dev/null && ! declare -F unchecked_run >/dev/null; then
  eval "unchecked_$(declare -f run)"
  run() {
    unchecked_run "$@" || return
    ! find_shell_errors <<<"${output:-} ${stderr:-}" >&2
  }
fi
