# shellcheck shell=bash
# Runs once before all tests, and once after them.

setup_suite() {
  local repository="${BASH_SOURCE[0]%/test/*}" number
  WORLD_SUITE="${BATS_SUITE_TMPDIR}/world-suite"
  # shellcheck source=test/scripts/world/suite.bash
  source "${repository}/test/scripts/world/suite.bash"
  create_test_suite "${repository}"
  # The machines cannot see the repository.
  cp -r -- "${GENERATED:-${repository}/.cache/bundles}" "${WORLD_SUITE}/bundles"
  # Tests find the certificates of the three-server example in ca/HOST.
  for number in 1 2 3; do
    issue_certificates "host-${number}" "host-${number}" "192.168.104.${number}"
    ln -s "host-${number}" "${WORLD_SUITE}/ca/host-${number},192.168.104.${number},"
  done
  mkdir "${WORLD_SUITE}"/{changes,path}
  ln -s ../tools/jq "${WORLD_SUITE}/path/jq"
  export PATH="${WORLD_SUITE}/path:${PATH}"
}

# Fails if a script has made a change that its header does not list.
teardown_suite() {
  cd "${BASH_SOURCE[0]%/test/*}" && test/tools/node test/changes/check.ts "${WORLD_SUITE}/changes"
}
