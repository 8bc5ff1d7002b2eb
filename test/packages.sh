#!/usr/bin/env bash
# Unpacks packages of a Debian release into a directory, from the mirror that this machine uses. Nothing is
# installed. Usage: test/packages.sh [--with-dependencies] DIRECTORY RELEASE PACKAGE[=VERSION]...
set -euo pipefail

download=(download)
if [[ "$1" == '--with-dependencies' ]]; then
  download=(install --download-only --no-install-recommends -o Dir::State::status=/dev/null -o Debug::NoLocking=true)
  shift
fi

exec {lock}<"${BASH_SOURCE[0]}"
flock "${lock}" # tests that run side by side may want the same packages
[[ ! -d "$1" ]] || exit 0
place=$(realpath -m -- "$1")
room=$(mktemp -d)
trap 'rm -rf -- "${room:?}"' EXIT
mirror=$(apt-get indextargets --format "\$(REPO_URI)" 'Created-By: Packages' 'Origin: Debian' \
  | sed -n '/security/!{p;q}')
mkdir -p "${room}"/{lists/partial,archives/partial,root/usr/{bin,sbin,lib,lib64}}
printf 'deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] %s %s main\n' "${mirror}" "$2" \
  >"${room}/sources.list"
apt=(apt-get -qq -o "Dir::Etc::sourcelist=${room}/sources.list" -o Dir::Etc::sourceparts=/dev/null
  -o "Dir::State::lists=${room}/lists" -o "Dir::Cache=${room}" -o Acquire::Languages=none
  -o APT::Sandbox::User=root)
"${apt[@]}" update
cd "${room}/archives"
"${apt[@]}" "${download[@]}" "${@:3}"

cd "${room}/root"
for name in bin sbin lib lib64; do ln -s "usr/${name}" "${name}"; done
for package in ../archives/*.deb; do
  dpkg-deb --fsys-tarfile "${package}" | tar -x --keep-directory-symlink
done
# From another file system this is a copy, which may have been interrupted before.
rm -rf -- "${place:?}.partial"
mkdir -p "${place%/*}"
mv -- "${room}/root" "${place}.partial"
mv -- "${place}.partial" "${place}"
