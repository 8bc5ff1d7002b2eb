#!/usr/bin/env bash
# jq 1.6 takes ten times as long to start as 1.7, and would use most of the time of the fake world. The tests with
# real etcd and the lab use the installed jq. The download includes a static bash, which starts twice as fast.
#
#   quick-jq.sh                  if the installed jq will not do, unpack jq 1.7 from Debian into .cache
#   quick-jq.sh DIRECTORY FILE   if that was done, make FILE the newer jq, with its libraries in DIRECTORY
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
cache="${PWD}/.cache/jq-1.7"

if [[ -n "${USERLAND:-}" ]]; then
  exit 0 # test/hosts/userland.sh has chosen the programs
elif (($# == 0)); then
  version=$(jq --version)
  path=$(type -P jq)
  # The fake machines have a /usr/local of their own, where a jq that was installed there would miss its libraries.
  [[ "${version}" == jq-1.6 || "${path}" == /usr/local/* ]] || exit 0
  bash test/packages.sh "${cache}" trixie bash-static jq libjq1 libonig5 libc6 patchelf libstdc++6 libgcc-s1 \
    || echo "Could not download jq 1.7. The tests use ${path}." >&2
elif [[ -d "${cache}" ]]; then
  directory="$1" file="$2"
  loader=$(find "${cache}/usr" -name 'ld-linux*' -type f -print -quit)
  mkdir -p "${directory}"
  cp -L -- "${loader}" "${loader%/*}"/lib{c.so.6,m.so.6,jq.so.1,onig.so.5} "${directory}/"
  "${loader}" --library-path "${loader%/*}" "${cache}/usr/bin/patchelf" --set-interpreter "${directory}/${loader##*/}" \
    --force-rpath --set-rpath "${directory}" --output "${file}" "${cache}/usr/bin/jq"
fi
