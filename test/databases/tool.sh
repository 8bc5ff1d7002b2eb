#!/usr/bin/env bash
# Stands in for etcdctl, docker and psql: sends its arguments to the test and prints the answer.
# It speaks HTTP itself, because starting curl for every call takes longer than the call.
LC_ALL=C # lengths in bytes
if [[ "${0##*/} $*" == 'pg_dump --version' ]]; then echo 'pg_dump (PostgreSQL) 99.0' && exit; fi # newer than any real one
input=''
if [[ "${*: -2:1}" == 'put' || " $* " == *' txn '* ]]; then input=$(cat && echo .); fi
input="${input%.}"
printf -v arguments '%s ' "${0##*/}" "$@"

exec 3<>"/dev/tcp/127.0.0.1/$(<"${0%/*}/../port")" || exit 1
{
  printf 'POST /tool HTTP/1.0\r\nContent-Length: %d\r\n\r\n' "$((${#arguments} + ${#input}))"
  printf '%s\0' "${0##*/}" "$@"
  printf '%s' "${input}"
} >&3
read -r _ status _ <&3 || exit 1
while read -r header <&3 && [[ "${header}" != $'\r' ]]; do :; done
if [[ "${status}" == 207 ]]; then # the tool succeeds, but first prints errors
  IFS= read -r -d '' errors <&3 && printf '%s' "${errors}" >&2
fi
if [[ "${status}" == 20[07] ]]; then exec cat <&3; fi
cat <&3 >&2
exit 1
