#!/usr/bin/env bash
# Runs a command with other releases of the basic programs in /usr/bin, which only that command sees. Run it as root.
# Usage: userland.sh current|oldest COMMAND...
#   current   uutils, and the bash, curl, jq and OpenSSL of Debian testing
#   oldest    the oldest bash, jq and OpenSSL that the scripts accept, and a curl from 2019, from conda-forge
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

export USERLAND="$1"
layer="${PWD}/.cache/userland-${USERLAND}"
# The fake machines see /usr/lib, so the programs also find their libraries there.
libraries='/usr/lib/plan-userland'

# add_program FILE NAME [PATCHELF OPTION...]
add_program() { patchelf --force-rpath --set-rpath "${libraries}" "${@:3}" --output "${layer}.new/bin/$2" "$1"; }

add_current_programs() {
  local root="${PWD}/.cache/debian-testing" loader name
  bash test/packages.sh --with-dependencies "${root}" forky bash curl jq openssl rust-coreutils sudo-rs
  loader=$(find "${root}/usr/lib" -name 'ld-linux*' -type f -print -quit)
  cp -a -- "${loader%/*}"/*.so* "${layer}.new/${libraries#/usr/}"
  for name in bash coreutils curl jq openssl sudo-rs; do
    add_program "${root}/usr/bin/${name}" "${name}" --set-interpreter "${libraries}/${loader##*/}"
  done
  for name in $("${loader}" --library-path "${loader%/*}" "${root}/usr/bin/coreutils" --list); do
    if [[ ! -e "${layer}.new/bin/${name}" ]]; then ln "${layer}.new/bin/"{coreutils,"${name}"}; fi
  done
}

add_oldest_programs() {
  local root="${PWD}/.cache/conda-oldest" name
  if ! type -P micromamba >/dev/null; then echo 'The oldest programs come from conda-forge: install micromamba.' >&2 && exit 2; fi
  micromamba create --quiet --yes --prefix "${root}" --channel conda-forge bash=4.4 curl=7.64 jq=1.6 openssl=1.1.1
  cp -a -- "${root}"/lib/*.so* "${layer}.new/${libraries#/usr/}"
  for name in bash curl jq openssl; do add_program "${root}/bin/${name}" "${name}"; done
}

if [[ ! -d "${layer}" ]]; then
  type -P patchelf >/dev/null || bash test/tools/install-packages.sh patchelf
  rm -rf -- "${layer:?}.new"
  mkdir -p "${layer}.new"/{bin,"${libraries#/usr/}"}
  "add_${USERLAND}_programs"
  mv -- "${layer}.new" "${layer}"
fi
# shellcheck disable=SC2016  # for the inner shell
exec unshare --mount sh -c 'mount -t overlay -o "lowerdir=$0:/usr" userland /usr && exec "$@"' "${layer}" "${@:2}"
