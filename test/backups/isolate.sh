#!/usr/bin/env bash
# Installs what the backup tests need, and runs a command in namespaces of its own with an empty directory in WORK.
set -euo pipefail

if ! type age rsync rclone >/dev/null 2>&1; then
  bash test/tools/install-packages.sh age rsync rclone
fi
ETCD_TOOLS=$(test/tools/tsx test/tools/build.ts)
WORK=$(mktemp -d)
export ETCD_TOOLS WORK
unset SUDO_USER # it changes the commands that scripts print
trap 'rm -rf --one-file-system -- "${WORK:?}"' EXIT
unshare --mount --net --pid --fork --kill-child --mount-proc "$@"
