# shellcheck shell=bash
# pg_waldump, which succeeds if it finds a record. Every commit takes 100 bytes. docker run runs it too.

is_mutation() { false; }

respond() {
  local pattern='--path (.*)/pg_wal --timeline ([0-9]+) --limit 1 --start 0/([0-9A-F]+)'
  [[ "$*" =~ ${pattern} ]] || unsupported "$*"
  PGDATA="${BASH_REMATCH[1]}"
  if [[ "${COMMAND}" == docker ]]; then
    data_of "${WORLD_HOST}"
    PGDATA="${DATA}/instances/db-1/pgdata"
  fi
  load model/postgres
  read_pgdata
  ((TIMELINE == BASH_REMATCH[2] && POSITION > 16#${BASH_REMATCH[3]}))
}
