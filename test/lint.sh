#!/usr/bin/env bash
# Runs ShellCheck on the bash of the tests, of the drill and of CI.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

bash test/prerequisites.sh
git grep --untracked -lzE '^(#!.*(bash|bats|/sh)|# shellcheck shell=)' -- .ci compiler/drill test ':!test/fixtures' ':!*.ts' \
  | xargs -0 -n 40 -P "$(nproc)" .cache/shellcheck/0.11.0/shellcheck --extended-analysis=false --rcfile test/.shellcheckrc
