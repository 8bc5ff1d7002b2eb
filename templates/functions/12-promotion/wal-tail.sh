# Reads the WAL of a stopped instance, to find out whether the instance has commits that its new primary lacks.
# Patroni's rewind would discard such commits. To be safe, an instance with unreadable WAL is assumed to have some.

# Prints whether a stopped instance has commits that its new primary lacks:
#   none         it has no such commits
#   redundant    it has some, but each changed no row, or is known to be on the Spock node that it came from
#   replicated   it has some, and all of them came from other Spock nodes, which may or may not still have them
#   own          at least one of them originated on this instance
#   possible     the WAL does not give a reliable answer
# Decides: whether Patroni may rewind a returning instance.
probe_diverged_commits() {
  local instance="$1" directory="$2"
  local wal="${directory}/pgdata/pg_wal" fields is_diverged timeline position history own_timeline=1 own_history='null'
  local file verdict
  if [[ ! -d "${directory}/pgdata" ]]; then echo none && return; fi
  # Every promotion writes a timeline history file. The last of these files names the instance's timeline.
  for file in "${wal}"/*.history; do
    if [[ ! -e "${file}" ]]; then continue; fi
    own_history=$(sha256sum <"${file}") file="${file##*/}"
    own_history="${own_history%% *}" own_timeline=$((16#${file%.*}))
  done
  # The record of the quarantine says where the new primary left its timeline. For an instance that left the primary's
  # history before that, the primary has to say where.
  # shellcheck disable=SC2016  # a jq variable
  if is_true --argjson own "${own_timeline}" '.is_diverged or (.position and $own < .timeline)' <<<"${instance}"; then
    instance=$(add_fork_position "${instance}" "${own_timeline}")
  fi
  fields=$(jq -r '"\(.is_diverged) \(.timeline // 0) \(.position) \(.history)"' <<<"${instance}")
  read -r is_diverged timeline position history <<<"${fields}"

  # Check whether this instance has seen a promotion that the new primary has not. It then has a later timeline than the
  # new primary's, or the same timeline with another history.
  if ((own_timeline > timeline)) \
    || { ((own_timeline == timeline)) && ! is_one_of "${history}" null "${own_history}"; }; then
    debug "timeline ${own_timeline} of ${directory} is not known to be in the history of the new primary"
    echo possible && return
  fi
  # A null position means that the node's primary survived, so this instance was a replica. The check above has shown
  # that it was never promoted, so it cannot have commits of its own.
  if [[ "${position}" == 'null' ]]; then echo none && return; fi
  verdict=$(probe_wal_after_promotion_lsn "${instance}" "${directory}")
  # A query has found a commit that only a diverged instance has. If its WAL shows none, the WAL is not to be trusted.
  if [[ "${is_diverged} ${verdict}" == 'true none' ]]; then echo possible; else echo "${verdict}"; fi
}

# Asks the primary of a quarantined instance's node where its history leaves the given timeline. Prints the record of
# the quarantine with that {timeline, position, history}. Prints it without them if the primary does not say.
add_fork_position() {
  local instance="$1" timeline="$2"
  local scope primary sql fork='null'
  scope=$(jq -r .scope <<<"${instance}")
  primary=$(read_etcd get --print-value-only "/patroni/${scope}/leader")
  sql=$(sql_find_fork timeline="${timeline}")
  if ! is_one_of "${primary}" '' plan-recovery-hold; then
    fork=$(ask_instance "${scope%%:*}" "${primary}" postgres "${sql}") || fork='null'
  fi
  jq -c --argjson fork "${fork}" 'del(.timeline, .position, .history) + $fork' <<<"${instance}"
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
    probe_wal_of_lagging_replica "${instance}" "${directory}" "${last}"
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
    classify_commits_by_origin "${instance}" "${records}" "${directory}" --start "${earlier}" "${before}" "${last}"
  else
    debug "could not read the WAL in ${directory} to its end: $(<"${SCRATCH}/wal-error")"
    echo possible
  fi
}

# Prints `none` if a stopped instance's WAL can be read from its latest checkpoint on, and ends before the LSN of the
# promotion. Otherwise prints `possible`. `last` is the name of the timeline's last segment.
probe_wal_of_lagging_replica() {
  local instance="$1" directory="$2" last="$3"
  local timeline position checkpoint start first stop status=0
  timeline=$(jq -r .timeline <<<"${instance}")
  position=$(jq -r .position <<<"${instance}")
  checkpoint=$(get_checkpoint_lsn "${directory}")
  if ((${checkpoint:-0} == 0 || ${checkpoint:-0} >= position)); then echo possible && return; fi
  start=$(format_lsn "${checkpoint}")
  first=$(format_segment_name "${timeline}" "${checkpoint}")
  read_wal "${instance}" "${directory}" --rmgr Transaction --start "${start}" "${first}" "${last}" \
    >/dev/null 2>"${SCRATCH}/wal-error" || status=$?
  stop=$(get_waldump_stop_lsn "${SCRATCH}/wal-error")
  if ((status == 1 && ${stop:-0} > checkpoint && ${stop:-0} <= position)); then echo none; else echo possible; fi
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
  local checkpoint
  checkpoint=$(get_checkpoint_lsn "${directory}") || abort
  [[ -n "${stop}" && -n "${checkpoint}" ]] && ((stop >= checkpoint))
}

# Prints the LSN of the latest checkpoint in an instance's pg_control, as a number. Prints nothing if the file lacks it.
get_checkpoint_lsn() {
  local directory="$1"
  local checkpoint offset=32
  checkpoint=$(get_output_allowing_failure '^1 .*(skip past end|no such file)' \
    od -An -td8 -N8 -j "${offset}" -- "${directory}/pgdata/global/pg_control") || abort
  if [[ "${checkpoint}" =~ ^\ *([0-9]+)$ ]]; then echo "${BASH_REMATCH[1]}"; fi
}

# Prints where the commits in pg_waldump's output came from. Housekeeping, which changes no row, does not count:
#   none         there are no commits
#   redundant    all are housekeeping, or came from Spock nodes that still have them
#   own          at least one originated on this instance
#   replicated   all came from other Spock nodes
#   possible     all came from other nodes, but the database now has only one node, so this may be their last copy
# The further arguments make pg_waldump read the same WAL again, from an earlier position.
classify_commits_by_origin() {
  local instance="$1" records="$2" directory="$3" wal_range=("${@:4}")
  local database description name commits own id count
  commits=$(sed -nE '/desc: (COMMIT|PREPARE)/p' <<<"${records}")
  if [[ -z "${commits}" ]]; then echo none && return; fi
  database=$(jq -r .database <<<"${instance}")
  description=$(retry_once get_database "${database}")
  name=$(jq -r .spec.database_name <<<"${description}")
  commits=$(omit_housekeeping "${instance}" "${name}" "${commits}" "${directory}" "${wal_range[@]}")
  own=$(sed '/; origin: node /d' <<<"${commits}")
  if [[ -n "${own}" ]]; then
    debug "The first commit that the new primary lacks: ${own%%$'\n'*}"
    id=$(jq -r .id <<<"${instance}")
    count=$(wc -l <<<"${own}")
    record_event own-commits instance="${id}" commits="${count}"
    echo own
  elif [[ -z "${commits}" ]] || do_providers_have_originals "${database}" "${name}" "${commits}"; then
    echo redundant
  elif is_true '.spec.nodes[1]' <<<"${description}"; then
    echo replicated
  else
    echo possible
  fi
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
