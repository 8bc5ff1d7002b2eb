#!/usr/bin/env bash
# Runs phases 1 to 3 and the rollback against real etcd 3.6 members with TLS and authentication. Needs root. Prints TAP.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

debian_11="${PWD}/.cache/debian-11"
bash test/etcd/release.sh "${debian_11}" || true # machine.sh reports it
exec bash test/host/isolate.sh bash test/etcd/machine.sh "${debian_11}"
