#!/usr/bin/env bash
# Installs packages as root on Debian, and names them elsewhere. Usage: install-packages.sh PACKAGE...
set -euo pipefail

if ((EUID != 0)) || ! command -v apt-get >/dev/null; then
  printf 'The tests need: %s. Install them, then run the tests again.\n' "$*" >&2
  printf 'On Debian: sudo apt-get install %s\n' "$*" >&2
  exit 2
fi
printf 'Installing what the tests need: %s\n' "$*" >&2
# At runlevel 1, Debian starts no server that would outlive the tests.
export DEBIAN_FRONTEND=noninteractive RUNLEVEL=1
# Suites run side by side, and apt fails instead of waiting for its turn.
flock --close "${BASH_SOURCE[0]}" apt-get update -qq
flock --close "${BASH_SOURCE[0]}" apt-get install -y -qq --no-install-recommends "$@" >/dev/null
