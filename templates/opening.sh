#!/usr/bin/env bash
awk '/\r$/ { exit } /^main "\$@"$/ { whole = 1 } END { exit !whole }' "$0" || # stops a cut-off, CRLF or piped copy
  { echo 'Copy this file again unchanged, and run: bash FILE'; exit 64; } #
