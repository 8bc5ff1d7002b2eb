#!/usr/bin/env bash
# Runs the sweep, with a lane for each processor or LANES of them; see ../README.md.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."

lanes="${LANES:-$(nproc)}"
bash test/scripts/quick-jq.sh
for ((lane = 1; lane <= lanes; lane++)); do
  PROGRAM=sweep/cli.ts bash test/simulation/run.sh --lane "${lane}/${lanes}" "$@" &
done | mawk -W interactive -v lanes="${lanes}" '
  $1 != "lane:" { print; next }
  { passed += $2; failed += $4; runs += $6; lanes-- }
  END { failed += lanes + (runs == 0); printf "sweep: %d passed, %d failed, in %d runs\n", passed, failed, runs; exit failed > 0 }'
