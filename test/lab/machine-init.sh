#!/usr/bin/env bash
# The first process of a lab machine. It makes a directory its root file system, waits for its
# network interface, then runs dockerd and reaps orphans.
# Killing this process is pulling the plug.
#
# usage: machine-init.sh DISK NAME CIDR[,CIDR] TOOLS CGROUP GATEWAY|none ENGINE|debian \
#   [DOCKERD OPTION...]
set -Eeuo pipefail
shopt -s inherit_errexit

readonly DISK="${1:?}" NAME="${2:?}" ADDRESSES="${3:?}" TOOLS="${4:?}" CGROUP="${5:?}" GATEWAY="${6:?}"
readonly ENGINE="${7:?}"
shift 7

main() {
  hostname "${NAME}"
  enter_disk "${DISK}/root"
  configure_network
  rm -f /run/docker.pid
  if [[ "${ENGINE}" != debian ]]; then
    # containerd finds runc by PATH too.
    PATH="/opt/engine:${PATH}"
  fi
  if [[ -e /etc/meminfo ]]; then mount --bind /etc/meminfo /proc/meminfo; fi
  local -a environment
  mapfile -t environment < <(sed -n 's/^Environment=//p' /etc/systemd/system/docker.service.d/*.conf 2>/dev/null || true)
  # Docker finds bridges and iptables by PATH; nothing of the outer environment comes in.
  env "${environment[@]}" dockerd --bip 172.17.0.1/16 --cgroup-parent "/${CGROUP}" "$@" >>/var/log/dockerd.log 2>&1 &
  local -r daemon="$!"
  skip_dead_virtual_ips >/dev/null 2>&1 &
  wait "${daemon}"
}

# An instance's name resolves to its container and to its service's virtual IP, which works only
# with IPVS. On a kernel without it, a client would wait 3 s for ARP before it tried the container.
skip_dead_virtual_ips() {
  local id pid
  until [[ -S /run/docker.sock ]]; do sleep 0.5; done
  docker events --since 1 --filter event=start --format '{{.Actor.ID}} {{.Actor.Attributes}}' \
    | grep --line-buffered -E 'pgedge.component:postgres|name:plan-recovery-query' | while read -r id _; do
    if [[ -e /proc/net/ip_vs ]] || ! pid=$(docker inspect --format '{{.State.Pid}}' "${id}"); then continue; fi
    nsenter --target "${pid}" --net sh -c 'echo 20 | tee /proc/sys/net/ipv4/neigh/eth*/retrans_time_ms' || true
  done
}

# Only /usr, devices and cgroups are shared with the outer computer, and /mnt/shared with the other
# machines; /run, /tmp and /dev/shm start empty.
enter_disk() {
  local -r root="${1}"
  mount --make-rprivate /
  mount --bind "${root}" "${root}"
  mount --bind /usr "${root}/usr"
  mount -o remount,bind,ro "${root}/usr"
  mount --bind "${TOOLS}" "${root}/opt/etcd"
  install -d -m 777 "${DISK}/../shared" "${root}/mnt/shared"
  mount --bind "${DISK}/../shared" "${root}/mnt/shared"
  if [[ "${ENGINE}" != debian ]]; then
    mount --bind "${ENGINE}" "${root}/opt/engine"
  elif [[ -e /usr/local/bin/docker && -e /usr/bin/docker ]]; then
    # A newer CLI earlier in the PATH would accept flags that the engine's own CLI rejects.
    mount --bind /usr/bin/docker "${root}/usr/local/bin/docker"
  fi
  mount --rbind /dev "${root}/dev"
  # Memory is one machine's own, and is lost with its power.
  mount -t tmpfs -o mode=1777,size=256m tmpfs "${root}/dev/shm"
  mount -t proc proc "${root}/proc"
  mount -t sysfs sysfs "${root}/sys"
  # Without the outer cgroups dockerd says "Devices cgroup isn't mounted".
  mount --rbind /sys/fs/cgroup "${root}/sys/fs/cgroup"
  mount -t tmpfs -o mode=755,size=256m tmpfs "${root}/run"
  mount -t tmpfs -o mode=1777,size=1g tmpfs "${root}/tmp"
  cd "${root}"
  pivot_root . .outer
  cd /
  umount --lazy /.outer
}

# The interface is added from outside once this process exists.
configure_network() {
  local address
  ip link set lo up
  # The kernel lists it in /sys before it can be configured.
  until [[ -e /sys/class/net/eth0 ]] && ip link show eth0 >/dev/null 2>&1; do
    sleep 0.02
  done
  for address in ${ADDRESSES//,/ }; do
    ip address add "${address}" dev eth0
  done
  ip link set eth0 up
  if [[ "${GATEWAY}" != none ]]; then
    ip route add default via "${GATEWAY}"
  fi
}

main "$@"
