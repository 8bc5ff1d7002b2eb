#!/usr/bin/env bats
# The rule for "is quorum lost", and that watch.sh, which cannot use jq, agrees with it.

setup_file() {
  cd "${BATS_TEST_DIRNAME}/../.."
  test/tools/node test/monitoring/emit.ts "${BATS_FILE_TMPDIR}"
}

setup() {
  bats_load_library bats-support
  bats_load_library bats-assert
  load watched
  load ../tools/shell-errors
  local quorum # that subject of the check, with its jq programs inlined
  quorum=$(awk '/^# ==== / { inside = $4 == "Quorum" } inside' "${GENERATED}/three-servers-two-lost/check.sh")
  # shellcheck source=/dev/null
  source /dev/stdin <<<"${quorum}"
}

# assess STATE[=VOTERS]... prints the verdict on host-1, host-2 and so on. VOTERS are digits; u is an unstarted member.
assess() {
  local -a SERVERS=()
  local -A STATE_OF=() VOTERS_OF=()
  local argument state voters host
  for argument in "$@"; do
    host="host-$((${#SERVERS[@]} + 1))"
    IFS='=' read -r state voters <<<"${argument}"
    SERVERS+=("${host}")
    STATE_OF["${host}"]="${state}"
    VOTERS_OF["${host}"]=$(sed 's/[0-9]/host-&,/g; s/u/(unstarted),/; s/,$//' <<<"${voters}")
  done
  assess_quorum_from_probes
  echo "${QUORUM_VERDICT}"
}

@test "the rule" {
  local -a row
  while read -ra row; do
    assert_equal "${row[*]:1}: $(assess "${row[@]:1}")" "${row[*]:1}: ${row[0]}"
  done <<'END'
lost           running=123   unreachable   unreachable
lost           startable     unreachable   unreachable
lost           running=123   uninitialized uninitialized
lost           unreachable   unreachable   unreachable
lost           running=12    unreachable   running=12
lost           running=12u   unreachable   unreachable
lost           running=1234  running=1234  unreachable  unreachable
electable      running=123   running=123   unreachable
electable      startable     running=123   unreachable
electable      startable
electable      running=12345 running=123   unreachable  unreachable  unreachable
unknown-voter  running=1234  unreachable   unreachable
inconclusive   running=123   unknown       unreachable
inconclusive   running=12    unreachable   unknown
kept           running=123   unknown       serving
END
}

@test "watch.sh agrees with it on every combination of three members" {
  local -a states=(leader leaderless starting slow off) members
  local -A surveyed=([leader]=serving [leaderless]=running=123 [starting]=running=123 [slow]=running=123 [off]=unreachable)
  local a b c verdict has_leader
  create_watched_host "${BATS_FILE_TMPDIR}/default" "${BATS_TEST_TMPDIR}"
  for ((a = 0; a < 5; a++)); do for ((b = a; b < 5; b++)); do for ((c = b; c < 5; c++)); do
    members=("${states[a]}" "${states[b]}" "${states[c]}")
    set_states "${members[@]}"
    verdict=$(assess "${surveyed["${members[0]}"]}" "${surveyed["${members[1]}"]}" "${surveyed["${members[2]}"]}")
    has_leader=$(bash "${root}/before/watch.sh" --metrics | sed -n 's/^plan_etcd_has_leader{.*} //p')
    case "${verdict} ${has_leader:-unknown}" in
      'kept 1' | 'lost 0' | 'electable 0' | 'electable unknown') ;;
      # Phase 1 asks the operator about silent servers. watch.sh cannot, so it reports UNKNOWN if none answers in time.
      'lost unknown') assert_regex "${members[*]}" '^(slow|off) off off$' ;;
      *) fail "${members[*]}: the rule says ${verdict}, but plan_etcd_has_leader is ${has_leader:-absent}" ;;
    esac
  done; done; done
}

@test "triage.sh translates its facts into the rule's states" {
  local rule program
  rule=$(cat "${BATS_TEST_DIRNAME}"/../../templates/functions/06-quorum/{quorum,split-brain}-rule.jq)
  program=$(<"${BATS_TEST_DIRNAME}/../../templates/triage/verdict.jq")
  # Each row has the verdict, the local data, and what each member shows; =DIGITS are the voters that it reports.
  run jq -Rr --arg host host-1 --argjson is_root true --argjson has_certificates true "${rule}${program}"'
    . as $row | [splits(" +")] as [$expected, $data] | [splits(" +")][2:]
    | [to_entries[] | (.value | split("=")) as [$etcd, $voters] | {id: "host-\(.key + 1)", mode: "server", $etcd,
        voters: (if $voters then $voters | split("") | map(if . == "u" then "" else "host-\(.)" end) else null end)}]
    | {hosts: ., own: .[0], data: {state: $data, inUse: false}, service_state: "stopped"}
    | verdict | select(.state != $expected) | "\($row): \(.words)"' <<'END'
kept     running  leader=123     leader=123     silent
kept     running  leader         leader         leader
lost     running  no-leader=123  silent         closed
lost     stopped  closed         silent         silent
lost     running  no-leader=12u  silent         silent
lost     running  no-leader=12   silent         unsettled=12
unclear  running  no-leader=12   silent         mute
unclear  running  no-leader=123  no-leader=123  silent
unclear  stopped  closed         no-leader=123  silent
unclear  running  no-leader=123  unsettled=123  silent
unclear  running  no-leader=124  silent         silent
END
  assert_success
  assert_output ''
}

@test "triage.sh finds a split brain by the cluster IDs, and also by the members" {
  local rule program
  rule=$(cat "${BATS_TEST_DIRNAME}"/../../templates/functions/06-quorum/{quorum,split-brain}-rule.jq)
  program=$(<"${BATS_TEST_DIRNAME}/../../templates/triage/verdict.jq")
  # Every server has a leader. Each word is its cluster ID, and the members that it lists; u is one that is just joining.
  run jq -Rr --arg host host-1 --argjson is_root true --argjson has_certificates true "${rule}${program}"'
    [split(" ") | to_entries[] | (.value | split("=")) as [$clusterId, $digits]
      | ($digits | split("") | map(if . == "u" then "" else "host-\(.)" end)) as $names
      | {id: "host-\(.key + 1)", mode: "server", etcd: "leader", $clusterId, voters: $names, members: [{name: $names[]}]}]
    | {hosts: ., own: .[0], data: {state: "running"}} | verdict.words' <<'END'
a=1 b=123 b=123
a=1 a=123 a=123
a=1 b=2
a=1u a=12
END
  local old='Split brain: host-1 and host-2, host-3 run separate etcd clusters, each with a leader. The old cluster is on host-2, host-3'
  assert_line --index 0 --partial "${old}"
  assert_line --index 1 --partial "${old}"
  assert_line --index 2 --partial 'Stop the old one now'
  assert_line --index 3 --partial 'Quorum is intact'
}

@test "a member that answers only on its peer port may have a leader only if a majority is up" {
  local directory="${BATS_TEST_DIRNAME}/../../templates/functions/06-quorum" slow='running 7 a,b,c silent' program
  program=$(cat "${directory}"/{quorum-rule,split-brain-rule,find-old-cluster}.jq | grep -v '^include ')
  assert_equal "$(printf '%s\n' "b ${slow}" | jq -Rnr --arg voters a "${program}")" ''
  assert_equal "$(printf '%s\n' "b ${slow}" 'c running 7 a,b,c no' | jq -Rnr --arg voters a "${program}")" 'b unknown'
  assert_equal "$(printf '%s\n' 'b unknown' 'c serving' | jq -Rnr --arg voters a "${program}")" $'c serving\nb unknown'
}
