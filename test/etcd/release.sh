#!/usr/bin/env bash
# Unpacks the Debian 11 versions of the commands that the scripts use. That release is frozen, so they are pinned.
# Usage: test/etcd/release.sh DIRECTORY
set -euo pipefail

packages=(
  bash=5.1-2+deb11u1 coreutils=8.32-4+b1 curl=7.74.0-1.3+deb11u13 diffutils=1:3.7-5 findutils=4.8.0-1
  grep=3.6-1+deb11u1 gzip=1.10-4+deb11u1 iproute2=5.10.0-4 jq=1.6-2.1 mawk=1.3.4.20200120-2
  openssl=1.1.1w-0+deb11u1 sed=4.7-1 tar=1.34+dfsg-1+deb11u1 util-linux=2.36.1-8+deb11u2
  # their libraries
  libbpf0=1:0.3-2 libbsd0=0.11.3-1+deb11u1 libcap2=1:2.44-1 libdb5.3=5.3.28+dfsg1-0.8 libelf1=0.183-1
  libmd0=1.0.3-3 libmnl0=1.0.4-3 libxtables12=1.8.7-1
  libacl1=2.2.53-10 libattr1=1:2.4.48-6 libbrotli1=1.0.9-2+b2 libc-bin=2.31-13+deb11u11
  libc6=2.31-13+deb11u11 libcom-err2=1.46.2-2 libcurl4=7.74.0-1.3+deb11u13 libffi7=3.3-6
  libgcrypt20=1.8.7-6 libgmp10=2:6.2.1+dfsg-1+deb11u1 libgnutls30=3.7.1-5+deb11u5
  libgpg-error0=1.38-2 libgssapi-krb5-2=1.18.3-6+deb11u5 libhogweed6=3.7.3-1 libidn2-0=2.3.0-5
  libjq1=1.6-2.1 libk5crypto3=1.18.3-6+deb11u5 libkeyutils1=1.6.1-2 libkrb5-3=1.18.3-6+deb11u5
  libkrb5support0=1.18.3-6+deb11u5 libldap-2.4-2=2.4.57+dfsg-3+deb11u1 libnettle8=3.7.3-1
  libnghttp2-14=1.43.0-1+deb11u1 libonig5=6.9.6-1.1 libp11-kit0=0.23.22-1 libpcre2-8-0=10.36-2+deb11u1
  libpcre3=2:8.39-13 libpsl5=0.21.0-1.2 librtmp1=2.4+20151223.gitfa8646d.1-2+b2
  libsasl2-2=2.1.27+dfsg-2.1+deb11u1 libselinux1=3.1-3 libssh2-1=1.9.0-2+deb11u1
  libssl1.1=1.1.1w-0+deb11u1 libtasn1-6=4.16.0-2+deb11u1 libtinfo6=6.2+20201114-2+deb11u2
  libunistring2=0.9.10-4 zlib1g=1:1.2.11.dfsg-2+deb11u2
)

[[ ! -d "$1" ]] || exit 0
bash "$(dirname "$0")/../packages.sh" "$1.new" bullseye "${packages[@]}"
ln -sf mawk "$1.new/usr/bin/awk"
mkdir -p "$1.new"/{proc,dev,tmp,data,etc}
printf 'root:x:0:0:root:/root:/bin/bash\n' >"$1.new/etc/passwd"
printf 'root:x:0:\n' >"$1.new/etc/group"
mv -- "$1.new" "$1"
