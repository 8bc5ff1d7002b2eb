# shellcheck shell=bash
# psql answers one query: how much a node has received from each other node. docker exec runs it too.

is_mutation() { false; }

respond() {
  local lsn=50331648 number nodes=''
  [[ "$*" =~ host=([^ ]+).*spock\.progress ]] || unsupported "$*"
  for ((number = 1; number <= ${#HOSTS[@]}; number++)); do
    nodes+=", \"n${number}\": {\"lsn\": ${lsn}, \"committed_at\": \"2026-11-03T02:00:00+00:00\"}"
  done
  printf '{%s}\n' "${nodes#, }"
}
