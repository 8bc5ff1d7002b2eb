# shellcheck shell=bash
# The suite of compiler/drill/world, with a jq and a bash that start faster than the installed ones.

create_test_suite() {
  local repository="$1" static_bash="$1/.cache/jq-1.7/usr/bin/bash-static"
  mkdir -p "${WORLD_SUITE}"
  cp -r -- "${repository}/compiler/drill/world" "${WORLD_SUITE}/"
  source "${repository}/compiler/drill/world/suite.bash"
  create_suite
  bash "${repository}/test/scripts/quick-jq.sh" "${WORLD_SUITE}/jq" "${WORLD_SUITE}/tools/jq"
  if [[ -e "${static_bash}" && -z "${USERLAND:-}" ]]; then cp -- "${static_bash}" "${WORLD_SUITE}/tools/bash"; fi
}
