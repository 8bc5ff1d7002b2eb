# shellcheck shell=bash
# The usual suite, but worlds and bundles are kept between runs, because building them takes
# longer than most tests.

setup_suite() {
  local cache="${PWD}/.cache"
  # shellcheck source=test/scripts/setup_suite.bash
  source "${PWD}/test/scripts/setup_suite.bash"
  setup_suite
  teardown_suite() { keep_results; } # replaces the one that has just been sourced
  mkdir -p "${cache}/played"
  rmdir "${WORLD_SUITE}/played"
  ln -s "${cache}/played" "${WORLD_SUITE}/played"
  if [[ -d "${cache}/ca" ]]; then cp -af "${cache}/ca" "${WORLD_SUITE}/"; fi
}

keep_results() {
  local cache="${PWD}/.cache"
  cp -auf "${WORLD_SUITE}"/{ca,bundles} "${cache}/"
  (cd "${BATS_RUN_TMPDIR:?}" && cp --parents test/*/world.guards "${cache}/")
}
