#!/usr/bin/env bats
# Every recovery script of the examples, in a world in which it is the next one: the dry run changes nothing, --apply
# succeeds, and a second run changes nothing.
load case

register_tests() {
  local script tags
  for script in "${GENERATED}"/{"${three}","${five}",total-loss,guide-rejoin}/{,if-needed/}[0-9]*.sh; do
    script="${script#"${GENERATED}/"}"
    # One complete recovery is among the quick tests.
    tags='slow'
    if [[ "${script}" == "${three}"/0* ]]; then tags='quick'; fi
    bats_test_function --tags "${tags}" --description "${script}" -- test_lifecycle "${script}"
  done
}
register_tests
