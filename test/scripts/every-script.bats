#!/usr/bin/env bats
# Every recovery script of the examples, in a world in which it is the next one: the dry run changes nothing, --apply
# succeeds, and a second run changes nothing.
load case

# CI runs the first script of each kind, and the restore after a total loss.
register_tests() {
  local bundle plan script kind tags
  local -A seen=()
  for script in $(for bundle in "${three}" "${five}" total-loss guide-rejoin; do
    plan="${GENERATED}/${bundle}/plan.json"
    list_steps | jq -r --arg bundle "${bundle}" '.[] | select(.when == "always" or (.role | IN("re-add", "client-swarm") | not))
      | "\($bundle)/\(.script)"'
  done); do
    kind="${script##*/}" kind="${kind%:*}"
    if [[ "${script}" == total-loss/node-1/[1-4]* || -z "${seen["${kind}"]:-}" ]]; then
      tags='slow'
    else
      tags='exhaustive'
    fi
    seen["${kind}"]='yes'
    bats_test_function --tags "${tags}" --description "${script}" -- test_lifecycle "${script}"
  done
}
register_tests
