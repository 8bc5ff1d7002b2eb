#!/usr/bin/env bash
# Runs a command in namespaces of its own, with etcd 3.6 in ETCD_TOOLS and an empty directory in WORK. Needs root.
set -euo pipefail

ETCD_TOOLS=$(test/tools/node test/tools/build.ts)
WORK=$(mktemp -d)
export ETCD_TOOLS WORK
unset SUDO_USER # it changes the commands that scripts print
machine=''

clean_up() {
  # This ends every process in its namespace.
  if [[ -n "${machine}" ]]; then kill -KILL "${machine}" 2>/dev/null || true; fi
  rm -rf --one-file-system -- "${WORK:?}"
}
trap clean_up EXIT
trap 'exit 143' TERM
trap 'exit 130' INT

# unshare ignores signals, so it runs in the background, where bash would make the tests ignore two of them.
env --default-signal=INT,QUIT unshare --mount --net --pid --fork --kill-child --mount-proc "$@" &
machine="$!"
wait "${machine}"
