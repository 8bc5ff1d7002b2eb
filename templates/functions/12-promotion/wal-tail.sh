# Reads the WAL of a stopped instance, to find out whether the instance has commits that its new primary lacks.
# Patroni's rewind would discard such commits. To be safe, an instance with unreadable WAL is assumed to have some.

# Prints whether a stopped instance has commits that its new primary lacks:
#   none         it has no such commits
#   replicated   it has some, but all of them came from other Spock nodes
#   own          at least one of them originated on this instance
#   possible     the WAL does not give a reliable answer
probe_diverged_commits() {
  local instance="$1" directory="$2"
  local wal="${directory}/pgdata/pg_wal" fields is_diverged timeline position history file checksum
  if [[ ! -d "${directory}/pgdata" ]]; then echo none && return; fi
  fields=$(jq -r '"\(.is_diverged) \(.timeline) \(.position) \(.history)"' <<<"${instance}")
  read -r is_diverged timeline position history <<<"${fields}"
  if [[ "${is_diverged}" == 'true' ]]; then echo possible && return; fi

  # Check whether this instance has seen a promotion that the new primary has not. Every promotion writes a timeline
  # history file. Such a file has a later timeline than the new primary's, or the same timeline but other contents.
  for file in "${wal}"/*.history; do
    if [[ ! -e "${file}" ]]; then continue; fi
    checksum=$(sha256sum <"${file}") file="${file##*/}"
    if ((16#${file%.*} > timeline)) \
      || { ((16#${file%.*} == timeline)) && ! is_one_of "${history}" null "${checksum%% *}"; }; then
      debug "${wal}/${file} shows a promotion that the new primary, on timeline ${timeline}, had not followed"
      echo possible && return
    fi
  done
  # A null position means that the node's primary survived, so this instance was a replica. The loop above has shown
  # that it was never promoted, so it cannot have commits of its own.
  if [[ "${position}" == 'null' ]]; then echo none; else probe_wal_after_promotion_lsn "${instance}" "${directory}"; fi
}

# Looks for commits in a stopped instance's WAL, after the LSN at which another instance was promoted.
# First reads one record before that LSN, to prove that the WAL is readable. pg_waldump's exit status cannot show this,
# because it also fails at the normal end of the WAL. Passes pg_waldump the names of the segment files. Without them,
# it takes the segment size from an arbitrary file, and fails if that file is only preallocated.
probe_wal_after_promotion_lsn() {
  local instance="$1" directory="$2"
  local wal="${directory}/pgdata/pg_wal" timeline position start earlier before first last records stop='' status=0
  local -a segments
  # Matches the expected failures: pg_waldump reports an error in the WAL, or this host lacks pg_waldump or its image.
  local unreadable='^1 .*pg_waldump: (error|fatal)|no such (file|image)|unable to find image|executable file not found'
  timeline=$(jq -r .timeline <<<"${instance}")
  position=$(jq -r .position <<<"${instance}")
  start=$(format_lsn "${position}")
  earlier=$(format_lsn "$(((position - 1) / 16777216 * 16777216))")
  before=$(format_segment_name "${timeline}" "$((position - 1))")
  first=$(format_segment_name "${timeline}" "${position}")
  segments=("${wal}/${first:0:8}"????????????????)
  last="${segments[-1]##*/}"
  records=$(read_wal "${instance}" "${directory}" --limit 1 --start "${earlier}" "${before}" "${last}" 2>&1) \
    || status=$?
  report_if_malfunction "${unreadable}" 'pg_waldump' "${status}" "${records}"
  if ((status != 0)); then
    debug "could not read the WAL in ${directory}: ${records}"
    echo possible
    return
  fi
  { records=$(read_wal "${instance}" "${directory}" --rmgr Transaction --start "${start}" "${first}" "${last}"); } \
    2>"${SCRATCH}/wal-error" || status=$?
  report_if_malfunction "${unreadable}" 'pg_waldump' "${status}" "$(<"${SCRATCH}/wal-error")"
  if [[ "${first}" != "${before}" ]] && { [[ "${last}" == "${before}" ]] || is_unused_segment "${wal}/${first}"; }; then
    stop="${position}" # the WAL ends exactly at a segment boundary, and the next segment is unused
  elif ((status == 0)); then
    stop=$((16#${last:8:8} << 32 | 16#${last:16} << 24 | 0xFFFFFF))
  elif ((status == 1)); then
    stop=$(get_waldump_stop_lsn "${SCRATCH}/wal-error")
  fi
  if is_end_of_wal "${directory}" "${stop}"; then
    classify_commits_by_origin "${instance}" "${records}"
  else
    debug "could not read the WAL in ${directory} to its end: $(<"${SCRATCH}/wal-error")"
    echo possible
  fi
}

# Succeeds if a WAL segment file is missing, or begins with zeros because it is only preallocated.
is_unused_segment() {
  local segment="$1"
  is_successful '^1 .*(differ|eof on)|^2 .*no such file' cmp -n 8192 -- "${segment}" /dev/zero
}

# Prints the LSN at which pg_waldump stopped, as a number, taken from its last error message. Prints nothing if the
# message has no LSN, as when a file could not be opened or another program failed.
get_waldump_stop_lsn() {
  local error_file="$1"
  local message
  message=$(sed '/^$/d' -- "${error_file}" | tail -n 1)
  if [[ "${message}" =~ \ ([0-9A-F]{1,8})/([0-9A-F]{1,8}) ]]; then
    echo "$((16#${BASH_REMATCH[1]} << 32 | 16#${BASH_REMATCH[2]}))"
  fi
}

# Succeeds if pg_waldump stopped at the real end of the WAL, and not at damage. pg_waldump stops at the first invalid
# record. As in Postgres, that record counts as the end only if it is at or after the latest checkpoint in pg_control.
is_end_of_wal() {
  local directory="$1" stop="$2"
  local checkpoint checkpoint_offset=32
  checkpoint=$(get_output_allowing_failure '^1 .*(skip past end|no such file)' \
    od -An -td8 -N8 -j "${checkpoint_offset}" -- "${directory}/pgdata/global/pg_control") || abort
  [[ -n "${stop}" && "${checkpoint}" =~ ^\ *[0-9]+$ ]] && ((stop >= checkpoint))
}

# Prints where the commits in pg_waldump's output came from:
#   none         there are no commits
#   own          at least one originated on this instance
#   replicated   all came from other Spock nodes
#   possible     all came from other nodes, but the database now has only one node, so this may be their last copy
classify_commits_by_origin() {
  local instance="$1" records="$2"
  local database description commits own
  commits=$(sed -nE '/desc: (COMMIT|PREPARE)/p' <<<"${records}")
  if [[ -z "${commits}" ]]; then echo none && return; fi
  own=$(sed '/; origin: node /d' <<<"${commits}")
  if [[ -n "${own}" ]]; then
    debug "The first commit that the new primary lacks: ${own%%$'\n'*}"
    echo own && return
  fi
  database=$(jq -r .database <<<"${instance}")
  description=$(retry_once get_database "${database}")
  if is_true '.spec.nodes[1]' <<<"${description}"; then echo replicated; else echo possible; fi
}

format_lsn() {
  local position="$1"
  printf '%X/%X\n' "$((position >> 32))" "$((position & 0xFFFFFFFF))"
}

# Prints the name of the WAL segment that contains a position. Assumes segments of 16 MB. With another size, the name is
# wrong and pg_waldump fails. That is safe, because the scripts then assume that the instance has commits of its own.
format_segment_name() {
  local timeline="$1" position="$2"
  printf '%08X%08X%08X\n' "${timeline}" "$((position >> 32))" "$((position >> 24 & 0xFF))"
}
