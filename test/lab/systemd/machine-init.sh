#!/usr/bin/env bash
# Boots systemd on the disk of a lab machine. Runs in the machine's new namespaces.
#
# Usage: machine-init.sh ROOT NAME ADDRESS CGROUP [NSPAWN_OPTION...]
set -euo pipefail

readonly ROOT="${1:?}" NAME="${2:?}" ADDRESS="${3:?}" CGROUP="${4:?}"
shift 4

mount --make-rprivate /
mount -t proc proc /proc
# systemd-nspawn keeps locks and mount points in /run.
mount -t tmpfs tmpfs /run

# The machine uses this computer's programs. Whatever it installs ends up on its own disk.
mkdir -p "${ROOT}.work"
mount -t overlay overlay -o "lowerdir=/usr,upperdir=${ROOT}/usr,workdir=${ROOT}.work" "${ROOT}/usr"

# Machines that shared a cgroup would kill each other's services.
for hierarchy in /sys/fs/cgroup{,/systemd,/unified}; do
  if [[ -e "${hierarchy}/cgroup.procs" ]]; then
    mkdir -p "${hierarchy}/${CGROUP}"
    echo 0 >"${hierarchy}/${CGROUP}/cgroup.procs"
  fi
done

ip link set lo up
until ip link set eth0 up 2>/dev/null; do
  sleep 0.02
done
if [[ "${ADDRESS}" == *:* ]]; then
  ip address add "${ADDRESS}/64" dev eth0 nodad
else
  ip address add "${ADDRESS}/24" dev eth0
fi

exec systemd-nspawn --quiet --boot --register=no --keep-unit --timezone=off --resolv-conf=off \
  --link-journal=no --machine="${NAME}" --directory="${ROOT}" "$@"
