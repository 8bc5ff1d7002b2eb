# shellcheck shell=bash
# The first process of a drill, in new user, mount, network and process namespaces. It replaces the root file system
# with one in memory, which has this computer's programs and libraries, read-only, and none of its data, sockets or
# disks. It then prints its process ID, and runs until its input is closed. When it exits, the kernel removes the whole
# sandbox.
set -euo pipefail
read -r pid _ </proc/self/stat

mount -t tmpfs -o mode=755 drill /tmp
cd /tmp
mkdir -p dev/{pts,shm} drill/{memory,files} etc/ssl proc tmp usr/local outside
for path in /{,usr/}{bin,sbin,lib,lib64} /usr/{share,local/bin} /etc/alternatives; do
  if [[ -L "${path}" ]]; then
    cp -P -- "${path}" ".${path}"
  elif [[ -d "${path}" ]]; then
    mkdir -- ".${path}"
    mount --rbind -o ro -- "${path}" ".${path}"
  fi
done
for device in null zero urandom tty; do
  : >"dev/${device}"
  mount --bind "/dev/${device}" "dev/${device}"
done
mount -t devpts -o ptmxmode=666 terminals dev/pts
mount -t proc proc proc
ln -s pts/ptmx /proc/self/fd dev/
ln -s fd/0 dev/stdin
ln -s fd/1 dev/stdout
ln -s fd/2 dev/stderr
echo 'root:x:0:0::/root:/bin/bash' >etc/passwd
echo 'root:x:0:' >etc/group
printf '%s\n' '[req]' 'distinguished_name = name' 'x509_extensions = ca' '[name]' '[ca]' 'basicConstraints = CA:true' \
  >etc/ssl/openssl.cnf

pivot_root . outside
umount --lazy /outside
echo "${pid}"
read -r _ || true
