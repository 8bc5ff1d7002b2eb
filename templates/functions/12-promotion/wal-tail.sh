# Tells from the WAL of a stopped instance whether it has commits that its new primary lacks.

# Prints none, replicated if they all came from other Spock nodes, own, or unknown.
probe_own_commits() {
  local instance="$1" directory="$2"
  local wal="${directory}/pgdata/pg_wal" fields is_diverged timeline position history file checksum
  if [[ ! -d "${directory}/pgdata" ]]; then echo none && return; fi
  fields=$(jq -r '"\(.is_diverged) \(.timeline) \(.position) \(.history)"' <<<"${instance}")
  read -r is_diverged timeline position history <<<"${fields}"
  if [[ "${is_diverged}" == 'true' ]]; then echo unknown && return; fi

  # A promotion leaves a history file.
  for file in "${wal}"/*.history; do
    if [[ ! -e "${file}" ]]; then continue; fi
    checksum=$(sha256sum <"${file}") file="${file##*/}"
    if ((16#${file%.*} > timeline)) \
      || { ((16#${file%.*} == timeline)) && ! is_one_of "${history}" null "${checksum%% *}"; }; then
      debug "${wal}/${file} shows a promotion that the new primary, on timeline ${timeline}, had not followed"
      echo unknown && return
    fi
  done
  if [[ "${position}" == 'null' ]]; then echo none; else probe_wal_tail "${instance}" "${directory}"; fi
}

# Looks for commits after the position at which the other instance was promoted. pg_waldump fails both at the end of
# the WAL and if it cannot read it, so it must first find a record before that position. It is told which segments to
# read, or else it takes their size from any one, and fails if that is only preallocated.
probe_wal_tail() {
  local instance="$1" directory="$2"
  local timeline position start earlier before first last records status=0
  local -a segments
  timeline=$(jq -r .timeline <<<"${instance}")
  position=$(jq -r .position <<<"${instance}")
  start=$(format_lsn "${position}")
  earlier=$(format_lsn "$(((position - 1) / 16777216 * 16777216))")
  before=$(format_segment_name "${timeline}" "$((position - 1))")
  first=$(format_segment_name "${timeline}" "${position}")
  segments=("${directory}/pgdata/pg_wal/${first:0:8}"????????????????)
  last="${segments[-1]##*/}"
  if ! records=$(read_wal "${instance}" "${directory}" --limit 1 --start "${earlier}" "${before}" "${last}" 2>&1); then
    debug "could not read the WAL in ${directory}: ${records}"
    echo unknown
    return
  fi
  records=$(read_wal "${instance}" "${directory}" --rmgr Transaction --start "${start}" "${first}" "${last}" \
    2>/dev/null) || status=$?
  if ((status > 1)); then echo unknown; else classify_commits "${instance}" "${records}"; fi
}

# A commit that was applied from elsewhere names its origin. In a database of one node, that cannot have been Spock.
classify_commits() {
  local instance="$1" records="$2"
  local database commits own
  if ! commits=$(grep -E 'desc: (COMMIT|PREPARE)' <<<"${records}"); then echo none && return; fi
  database=$(jq -r .database <<<"${instance}")
  if own=$(grep -vm 1 '; origin: node ' <<<"${commits}"); then
    debug "The first commit that the new primary lacks: ${own}"
    echo own
  elif get_database "${database}" | jq -e '.spec.nodes[1]' >/dev/null; then
    echo replicated
  else
    echo unknown
  fi
}

format_lsn() {
  local position="$1"
  printf '%X/%X\n' "$((position >> 32))" "$((position & 0xFFFFFFFF))"
}

# For segments of 16 MB. With another size, there is no such file or position, and the verdict is unknown.
format_segment_name() {
  local timeline="$1" position="$2"
  printf '%08X%08X%08X\n' "${timeline}" "$((position >> 32))" "$((position >> 24 & 0xFF))"
}
