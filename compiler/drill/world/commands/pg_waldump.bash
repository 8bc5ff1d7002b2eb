# shellcheck shell=bash
# Simulates pg_waldump, also under `docker run`. It succeeds if it finds a record, but without a limit it fails at the
# end of the WAL. Every commit takes 100 bytes. If the state file replicated-commits is set, all commits have come from
# another database node. That node still has them, unless originals-lost is set too.

is_mutation() { false; }

respond() {
  local pattern='--path (.*)/pg_wal .*--start 0/([0-9A-F]+) ([0-9A-F]{8})' origin=''
  [[ "$*" =~ ${pattern} ]] || unsupported "$*"
  PGDATA="${BASH_REMATCH[1]}"
  if [[ "${COMMAND}" == docker ]]; then
    data_of "${WORLD_HOST}"
    PGDATA="${DATA}/instances/db-1/pgdata"
  fi
  load model/postgres
  read_pgdata
  ((TIMELINE == 16#${BASH_REMATCH[3]})) || return
  if [[ "$*" != *--limit* ]]; then printf 'pg_waldump: error: error in WAL record at 0/%X\n' "${POSITION}" >&2; fi
  ((POSITION > 16#${BASH_REMATCH[2]})) || return
  if is replicated-commits yes; then origin='; origin: node 9057, lsn 0/130E09F0, at 2026-11-03 02:00:00.000000 UTC'; fi
  echo "rmgr: Transaction len (rec/tot): 65/65, tx: 812, desc: COMMIT 2026-11-03 02:00:00 UTC${origin}"
  [[ "$*" == *--limit* ]]
}
