#!/usr/bin/env bash
# Runs the bats tests of the emitted scripts, as TAP: all of them, or those of the files that are named
# last. Other arguments go to bats, such as -f PATTERN. --filter-tags quick: those that npm test
# runs, which are mostly the checks of phase 1.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

# In namespaces of their own these tests may mount, also for a user who is not root; whatever a failed
# case leaves running ends with them; and there is no network.
space=(unshare --mount --net --pid --fork --kill-child --mount-proc)
((EUID == 0)) || space+=(--map-root-user)
if ! "${space[@]}" true 2>/dev/null; then
  printf '%s\n' 'These tests run each script in namespaces of its own, and this computer allows none.' \
    'Run them as root; in a container, with --privileged.' >&2
  exit 2
fi

# Most examples are committed as excerpts, but the tests need complete bundles.
export GENERATED="${GENERATED:-${PWD}/.cache/bundles}"
[[ -n "${SKIP_COMPILE:-}" ]] || test/tools/node test/goldens.ts --bundles "${GENERATED}"
bash test/scripts/quick-jq.sh
export BATS_LIB_PATH="${PWD}/node_modules"
if (($# == 0)) || [[ ! -e "${*: -1}" ]]; then
  set -- "$@" test/scripts test/hazards test/monitoring
fi
# Without GNU parallel, bats can still run the tests of each file at the same time.
type -P parallel >/dev/null || set -- --no-parallelize-across-files "$@"
jobs=$(($(nproc) + 1)) # bats takes up to a second to notice that a job has finished
# The worlds live in memory, because the scripts sync every file that they write.
TMPDIR=$(mktemp -d)
export TMPDIR
trap 'rmdir -- "${TMPDIR}"' EXIT
# shellcheck disable=SC2016 # for the inner shell
"${space[@]}" sh -c 'mount -t tmpfs worlds "${TMPDIR}" && exec "$@"' sh \
  node_modules/bats/bin/bats --tap --timing --setup-suite-file "${PWD}/test/scripts/setup_suite.bash" \
  --jobs "${JOBS:-${jobs}}" "$@"
