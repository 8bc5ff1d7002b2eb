#!/usr/bin/env bash
# Tests backups and rehearsals with real etcd, tar, age, rsync and rclone. Run it as root. Arguments go to bats.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

bash test/scripts/quick-jq.sh
export BATS_LIB_PATH="${PWD}/node_modules"
bash test/backups/isolate.sh node_modules/bats/bin/bats --tap --timing "$@" test/backups \
  | awk '{ print; fflush() } /^ok / { passed++ } /^not ok / { failed++ }
      END { printf "backups: %d passed, %d failed\n", passed, failed }'
