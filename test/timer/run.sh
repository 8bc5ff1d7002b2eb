#!/usr/bin/env bash
# Runs timers.bats under a real systemd, in a container whose disk is an in-memory overlay of this machine's.
# Run it as root.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

if ! type -P systemd-nspawn >/dev/null; then
  bash test/tools/install-packages.sh systemd-container
fi
ETCD_TOOLS=$(test/tools/node test/tools/build.ts)
ETCD_TOOLS=$(realpath -- "${ETCD_TOOLS}")
machine=$(mktemp -d)
WORK="${machine}/share"
clean_up() {
  umount --recursive "${machine}" || true
  rm -rf --one-file-system -- "${machine:?}"
}
trap clean_up EXIT
mount -t tmpfs machine "${machine}"
mkdir "${machine}"/{share,upper,work,root}
# shellcheck source=test/backups/host.bash
source test/backups/host.bash
compile_bundle local '.before.schedule = "hourly"'

mount -t overlay machine -o "lowerdir=/,upperdir=${machine}/upper,workdir=${machine}/work" "${machine}/root"
cat >"${machine}/root/etc/systemd/system/test.service" <<END
[Service]
WorkingDirectory=${PWD}
Environment="WORK=${WORK}" "ETCD_TOOLS=${ETCD_TOOLS}" "BATS_LIB_PATH=${PWD}/node_modules"
ExecStart=/bin/bash node_modules/bats/bin/bats --tap --timing test/timer
ExecStopPost=/bin/systemctl poweroff --force
StandardOutput=file:${WORK}/tap
StandardError=inherit
END
# The container gets a new /tmp, which may hide these directories.
timeout -k 5 600 systemd-nspawn --quiet --boot --register=no --keep-unit --private-network --machine=plan-timer \
  --directory="${machine}/root" --bind="${WORK}" --bind-ro="${PWD}" --bind-ro="${ETCD_TOOLS}" \
  systemd.unit=test.service </dev/null >"${machine}/console" 2>&1 || true
if [[ ! -s "${WORK}/tap" ]]; then
  echo 'systemd did not start in the container:' >&2
  tail -n 20 "${machine}/console" >&2
  exit 2
fi
awk '{ print } /^1\.\./ { planned = substr($0, 4) + 0 } /^ok / { passed++ }
  END { printf "timer: %d passed, %d failed\n", passed, planned - passed; exit !passed || passed != planned }' "${WORK}/tap"
