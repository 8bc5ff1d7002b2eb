#!/usr/bin/env bats
# Every recovery script of the examples, in a world in which it is the next one: the dry run changes nothing, --apply
# succeeds, and a second run changes nothing.
load case

# CI runs the three-server example, the restore after a total loss, and the first script of each kind that they lack.
register_tests() {
  local script kind tags
  local -A seen=()
  for script in "${GENERATED}"/{"${three}","${five}",total-loss,guide-rejoin}/{,if-needed/}[0-9]*.sh; do
    script="${script#"${GENERATED}/"}"
    [[ "${script##*/}" =~ ^[0-9]+-(join-client|start-clients|[a-z]+) ]] && kind="${BASH_REMATCH[1]}"
    if [[ "${script}" == "${three}"/* || "${script}" == total-loss/0[1-5]* || -z "${seen["${kind}"]:-}" ]]; then
      tags='slow'
    else
      tags='exhaustive'
    fi
    seen["${kind}"]='yes'
    bats_test_function --tags "${tags}" --description "${script}" -- test_lifecycle "${script}"
  done
}
register_tests
