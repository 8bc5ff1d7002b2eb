#!/usr/bin/env bash
# Tests backups and rehearsals with real etcd, tar, age, rsync and rclone. Run it as root. Arguments go to bats,
# which runs every file unless some are named last.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

type age bindfs rsync rclone >/dev/null 2>&1 || bash test/tools/install-packages.sh age bindfs rsync rclone
bash test/scripts/quick-jq.sh
export BATS_LIB_PATH="${PWD}/node_modules"
mkdir -p .cache
if (($# == 0)) || [[ ! -e "${*: -1}" ]]; then set -- "$@" test/backups; fi
status=0
bash test/host/isolate.sh node_modules/bats/bin/bats --tap --timing "$@" | tee .cache/backups.tap || status="$?"
awk '/^ok / { passed++ } /^not ok / { failed++ } END { printf "backups: %d passed, %d failed\n", passed, failed }' \
  .cache/backups.tap
exit "${status}"
