# Proves that an instance can be rewound without losing a row, although it has commits that its new primary lacks.
#
# Problem: an old primary nearly always has such commits. Spock applies the transactions of other nodes and records its
# progress, and autovacuum updates statistics. Copying the instance afresh for their sake takes hours at a real size.
# Rule: a commit is redundant if it is such housekeeping, or if the primary of the node that it came from still has the
# original. Every commit needs one of the two proofs.
# Reason: a position proves nothing, because that node may have lost commits in a promotion of its own. A copy on a
# third node proves nothing either, because Spock may have discarded the rows there, and committed only a log entry.

# Prints the given commits, which are lines of pg_waldump, without those that are known to be housekeeping. The further
# arguments tell pg_waldump which WAL of the instance has these transactions.
omit_housekeeping() {
  local instance="$1" name="$2" commits="$3" directory="$4" wal_range=("${@:5}")
  local scope primary progress_files='' housekeeping
  scope=$(jq -r .scope <<<"${instance}")
  primary=$(list_patroni_leaders "${scope}/")
  if [[ -n "${primary}" ]]; then
    progress_files=$(ask_instance "${scope%%:*}" "${primary}" "${name}" "${SQL_LIST_PROGRESS_FILES}" \
      | jq -r 'join(" ")') || progress_files=''
  fi
  # pg_waldump fails at the end of the WAL. If it fails earlier, fewer commits are omitted, which is safe.
  housekeeping=$({ read_wal "${instance}" "${directory}" "${wal_range[@]}" 2>/dev/null || true; } \
    | list_housekeeping_commits "${progress_files}")
  awk 'NR == FNR { is_omitted[$0] = 1; next } !($0 in is_omitted)' /dev/fd/4 - 4<<<"${housekeeping}" <<<"${commits}"
}

# Prints the Patroni leader of each node whose scope begins with the prefix, and that is not held.
list_patroni_leaders() {
  local prefix="$1"
  get_keys_below "/patroni/${prefix}" | jq -r 'to_entries[]
    | select((.key | test("^([^/]+/)?leader$")) and .value != "plan-recovery-hold").value'
}

# Reads the output of pg_waldump, and prints the commit record of each transaction that has changed only Spock's
# progress table, whose files are given as DATABASE/FILE, or the planner's statistics.
# A transaction that began before the first line may have changed more. So a transaction counts only if its ID was still
# unused when Postgres logged the running transactions, which it does every 15 s.
list_housekeeping_commits() {
  local progress_files="$1"
  # The files of pg_statistic and pg_statistic_ext_data, with their indexes and TOAST tables, in every database.
  local statistics_files='/(2619|2696|2840|2841|3429|3430|3431|3433) $'
  # These records change no row: they concern caches, hint bits, dead row versions and the counters in pg_class.
  local neutral='^[^;]*desc: (INVALIDATIONS?|NEW_CID|FPI_FOR_HINT|PRUNE[A-Z_]*|INPLACE)[ ,]'
  awk -v progress=" ${progress_files} " -v statistics="${statistics_files}" -v neutral="${neutral}" '
    function get_number_after(label) {
      return match($0, label " *[0-9]+") ? substr($0, RSTART + length(label), RLENGTH - length(label)) + 0 : 0
    }
    $2 == "Standby" && !first_unused { first_unused = get_number_after("desc: RUNNING_XACTS nextXid") }
    { id = get_number_after(", tx:"); key = sprintf("%.0f", id) }
    id == 0 || $0 ~ neutral { next }
    $2 == "Transaction" && /desc: COMMIT / && !/; (rels|subxacts):/ {
      is_whole = first_unused && (id - first_unused + 4294967296) % 4294967296 < 2147483648
      if (is_whole && !(key in has_changed_more)) print
      delete has_changed_more[key]
      next
    }
    {
      count = split($0, blocks, /blkref #[0-9]+: rel [0-9]+\//)
      if (count < 2) has_changed_more[key] = 1
      for (i = 2; i <= count; i++) {
        file = substr(blocks[i], 1, index(blocks[i], " "))
        if (file !~ statistics && !index(progress, " " file)) has_changed_more[key] = 1
      }
    }'
}

# Succeeds if the database's primaries have the original of each of the commits, which are lines of pg_waldump. Spock
# gives a transaction that it applies the commit time of the original, to the microsecond.
do_providers_have_originals() {
  local database="$1" name="$2" commits="$3"
  local originals primaries periods sql answers missing
  originals=$(jq_list_originals -Rnc <<<"${commits}") || abort
  primaries=$(list_patroni_leaders "${database}:") || abort
  periods=$(jq -c 'del(.unknown) | map_values([min, max])' <<<"${originals}") || abort
  sql=$(sql_list_original_commits periods="${periods}") || abort
  answers=$(ask_instances 60 "${database}" "${name}" "${primaries}" originals "${sql}") || return
  missing=$(jq_find_missing_originals -nc <<<"${originals} ${answers}") || abort
  if [[ "${missing}" == '{}' ]]; then return 0; fi
  debug "The first commits whose originals were not found, by the ID of their Spock node: ${missing}"
  return 1
}
