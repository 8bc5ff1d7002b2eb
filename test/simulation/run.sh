#!/usr/bin/env bash
# Runs the fault simulation; see README.md. The namespaces have no network, and end every process that is left.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

if (($$ != 1)); then
  bash test/scripts/quick-jq.sh
  WORLD_SHARED=$(mktemp -d)
  export WORLD_SHARED
  trap 'rmdir -- "${WORLD_SHARED}"' EXIT
  namespaces=(--mount --net --pid --fork --kill-child --mount-proc)
  ((EUID == 0)) || namespaces+=(--map-root-user)
  unshare "${namespaces[@]}" bash test/simulation/run.sh "$@"
  exit
fi

mount -t tmpfs simulation "${WORLD_SHARED}"
export WORLD="${WORLD_SHARED}/world" WORLD_SUITE="${WORLD_SHARED}/suite" WORLD_MEMORY="${WORLD_SHARED}/memory"
export WORLD_HOME="${WORLD_SUITE}/world"
# shellcheck source=test/scripts/world/suite.bash
source test/scripts/world/suite.bash
create_test_suite "${PWD}"
cp test/simulation/faults.bash "${WORLD_HOME}/simulation.bash"
node --max-semi-space-size=64 "test/simulation/${PROGRAM:-cli.ts}" "$@"
