#!/usr/bin/env bash
# Stands in for etcdctl, docker and psql: sends its arguments to the test and prints the answer.
{
  printf '%s\0' "${0##*/}" "$@"
  if [[ " $* " == *' put '* ]]; then cat; fi
} | curl -q -sf --noproxy '*' --unix-socket "${0%/*}/../socket" --data-binary @- http://localhost/tool || exit 1
