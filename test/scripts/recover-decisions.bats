#!/usr/bin/env bats
# What recover.sh decides, given what it has observed. `decide` runs without a world, and with no program but jq.
bats_require_minimum_version 1.5.0
bats_load_library bats-support
bats_load_library bats-assert

# assert_decisions BUNDLE reads rows of HOST | LAST JOB[:TARGET] DEALT WITH | OBSERVATIONS | ACTION SCRIPT [TARGET] LEFT.
# Unless a row says otherwise, the cluster answers and has every host, all servers vote, and this machine has its credentials.
assert_decisions() {
  local program
  program=$(sed '1,/^fi$/d; $d' "${GENERATED}/$1/recover.sh") # without the preamble and the call of main
  declare -f print_decision check_rows etcd_has >"${BATS_TEST_TMPDIR}/decide.sh"
  # shellcheck disable=SC2016  # for that script
  printf '%s\nPATH="$1"\ncheck_rows\n' "${program}" >>"${BATS_TEST_TMPDIR}/decide.sh"
  mkdir "${BATS_TEST_TMPDIR}/bin"
  ln -s -- "$(type -P jq)" "${BATS_TEST_TMPDIR}/bin/jq"
  run bash "${BATS_TEST_TMPDIR}/decide.sh" "${BATS_TEST_TMPDIR}/bin"
  assert_output ''
  assert_success
}

check_rows() {
  local host last observations expected actual
  while IFS='|' read -r host last observations expected; do
    actual=$(print_decision "${host// /}" "${last// /}" "${observations}" 2>&1) || true
    if [[ "${actual}" != "${expected# }" ]]; then echo "${host}|${last}|${observations}|${expected}, but got: ${actual}"; fi
  done
}

# etcd_has retired|quarantine HOST, etcd_has restore DATABASE, etcd_has instances-to-add, etcd_has instance HOST, or
# etcd_has report.
etcd_has() {
  case "$1" in
    quarantine) RECORDS="${RECORDS%\}},\"quarantine\":[{\"host\":\"$2\"}]}" ;;
    instance) RECORDS="${RECORDS/\"database\"/\"host\":\"$2\",\"database\"}" ;;
    report) RECORDS="${RECORDS%\}},\"reports\":{\"app\":{\"recovery\":\"id\",\"saved_at\":${2:-$(jq -n now)}}}}" ;;
    instances-to-add) RECORDS="${RECORDS%\}},\"removed\":{\"app\":{\"copied\":[\"n1\"]}}}" ;;
    *) RECORDS="${RECORDS%\}},\"$1\":{\"$2\":\"yes\"}}" ;;
  esac
}

# shellcheck disable=SC2034  # the variables are those of recover.sh
print_decision() {
  local last="$2" observations="$3" script role host target left
  declare -gA FORMER_ADDRESS_OF=()
  forget_cluster_state
  HOST="$1" REGISTERED_HOSTS="${HOSTS[*]}" JOINED_HOSTS="${SERVERS[*]}" HAS_CREDENTIALS='yes' IS_ANNOUNCED='yes' IS_API_DOWN='no'
  INCIDENT='open' RECORDS='{"recovery":"id","instances":[{"database":"app"}],"restore":{}}'
  choose_recovery_host_and_scripts
  while [[ -n "${last}" && "${last}" != "${role:-}" && "${last}" != "${role:-}:${target:-}" ]]; do
    read -r _ role _ target _ <<<"${SCRIPTS[POSITION++]}"
  done
  eval "${observations}"
  update_lost_host_decisions
  decide "${FAILURE:-}"
  read -r script _ host target _ <<<"${ROW}"
  if [[ "${target}" == "${host}" ]]; then target=''; fi
  left="${LEFT//[\[\]\"]/}"
  echo "${ACTION}${script:+ ${script%.sh}}${target:+ ${target}}${left:+: ${left}}"
}

# bats test_tags=quick
@test "decisions in the usual recovery" {
  assert_decisions three-servers-two-lost <<'ROWS'
host-1 |          | REGISTERED_HOSTS=                       | run host-1/1-prepare
host-1 | prepare  | REGISTERED_HOSTS= LAST_APPLIED=x        | run host-1/2-restore
host-1 |          | FINISHED_PHASES=prepare,restore,rewrite | run host-1/4-start
host-1 | rewrite  | FINISHED_PHASES=prepare,restore,rewrite | run host-1/4-start
host-1 | start    | JOINED_HOSTS=host-1 LAST_APPLIED=x      | hand-over host-2/6-reattach
host-1 | start    | JOINED_HOSTS=host-1                     | hand-over host-2/6-reattach
host-1 | start    | JOINED_HOSTS=host-1,host-2              | hand-over host-3/6-reattach
host-2 |          | REGISTERED_HOSTS= IS_API_DOWN=yes       | hand-over host-1/1-prepare
host-2 |          | REGISTERED_HOSTS=                       | run host-2/6-reattach
host-2 |          | JOINED_HOSTS=host-1 IS_ANNOUNCED=no     | hand-over host-1/1-prepare
host-2 | reattach:host-2 | JOINED_HOSTS=host-1,host-2              | hand-over host-3/6-reattach
host-3 |          | JOINED_HOSTS=host-1                     | run host-3/6-reattach
host-3 | reattach:host-3 | LAST_APPLIED=x                          | hand-over host-1/8-verify
host-3 | reattach:host-3 | INCIDENT="verified ${HOSTS[*]}"         | finished
host-3 | reattach:host-3 | INCIDENT="verified ${HOSTS[*]} repair:app" | hand-over host-1/8-verify
host-3 | reattach:host-3 | INCIDENT='verified host-1'              | hand-over host-1/8-verify
host-1 | start    |                                         | run host-1/8-verify
host-1 | verify   |                                         | finished
host-1 | verify   | REGISTERED_HOSTS=                       | inconclusive
host-1 | verify   | RECORDS=                                | inconclusive
ROWS
}

# bats test_tags=quick
@test "decisions about lost hosts" {
  assert_decisions three-servers-two-lost <<'ROWS'
host-1 |         | ABSENT_VOTERS=host-3                                   | wait
host-3 |         | HAS_CREDENTIALS=no                                     | hand-over host-1/5-remove host-3
host-1 | start   | OPTIONS[--replace]=host-3                                 | run host-1/5-remove host-3
host-1 | start   | OPTIONS[--replace]=host-3 JOINED_HOSTS=host-1             | hand-over host-2/6-reattach
host-1 | start   | OPTIONS[--replace]=host-3 JOINED_HOSTS=host-1 REQUESTS=x  | run host-1/5-remove host-3
host-1 | start   | OPTIONS[--yes]=yes LOST_HOST_ACTION_OF[host-3]=replace DOWN_HOSTS=host-3 | hand-over host-1/5-remove host-3
host-1 | start   | OPTIONS=([--yes]=yes [--replace]=host-2) LOST_HOST_ACTION_OF[host-3]=retire DOWN_HOSTS=host-3 | hand-over host-1/5-remove host-2
host-1 | start   | OPTIONS=([--yes]=yes [--replace]=host-2 [--also]=host-3) DOWN_HOSTS=host-3 | run host-1/5-remove host-2
host-1 | start   | JOINED_HOSTS=host-1 IS_ETCD_UNREAD=yes RECORDS=                 | unread
host-1 | start   | JOINED_HOSTS=host-1,host-2 OLD_CLUSTER_HOSTS=host-3       | hand-over host-3/6-reattach
host-2 |         | CREDENTIAL_DAMAGE=x REGISTERED_HOSTS=                     | hand-over host-1/5-remove host-2
host-1 |         | OPTIONS[--replace]=host-3 OPTIONS[--quorum-intact]=yes    | run host-1/5-remove host-3
host-1 | remove:host-3 | OPTIONS[--reattach]=host-3 JOINED_HOSTS=host-1,host-2  | hand-over host-3/6-reattach
host-3 |         | REGISTERED_HOSTS=host-1,host-2 HAS_CREDENTIALS=no      | run host-3/6-join
host-3 | join:host-3 | REGISTERED_HOSTS=host-1,host-3 INCIDENT=verified,host-1; etcd_has instances-to-add | hand-over host-2/6-join: host-2 has not been replaced
host-3 | join:host-3 | REGISTERED_HOSTS=host-1,host-3                         | hand-over host-1/8-verify: host-2 has not been replaced
host-3 | join:host-3 | etcd_has instances-to-add                                    | hand-over databases/re-add
host-1 | verify  | REGISTERED_HOSTS=host-1,host-2                         | hand-over host-3/6-join: host-3 has not been replaced
host-1 | verify  | REGISTERED_HOSTS=host-1,host-2; etcd_has retired host-3    | finished
ROWS
}

# bats test_tags=quick
@test "decisions after a promotion" {
  assert_decisions three-servers-two-lost <<'ROWS'
host-1 | start | OPTIONS[--promote]=app REQUESTS=x JOINED_HOSTS=host-1 DOWN_HOSTS=host-2,host-3 | hand-over host-2/6-reattach
host-1 | start | OPTIONS[--promote]=app REQUESTS=x JOINED_HOSTS=host-1 DOWN_HOSTS=host-3        | hand-over host-3/6-reattach
host-1 | start | OPTIONS[--promote]=app REQUESTS=x                                              | run host-1/8-verify
host-1 | start | DOWN_HOSTS=host-3                                                              | run host-1/8-verify
ROWS
}

# bats test_tags=quick
@test "decisions about databases" {
  assert_decisions three-servers-two-lost <<'ROWS'
host-1 | start  | OPTIONS[--writes-paused]=yes   | run databases/re-add
host-1 | re-add | FAILURE=databases       | stop
host-1 | re-add | FAILURE=databases REGISTERED_HOSTS=host-1,host-2 | join-first host-3/6-join: the databases need attention, as described above,host-3 has not been replaced
host-1 | re-add | POSTPONED=x             | run host-1/8-verify
host-1 | verify | POSTPONED=x             | postponed
host-1 | verify | OPTIONS[--database]=app | other-databases
host-1 | verify | etcd_has restore app          | unrestored: database app has not been restored
ROWS
}

# bats test_tags=quick
@test "decisions about planned joins and client hosts" {
  assert_decisions guide-rejoin <<'ROWS'
host-1 | start    | LAST_APPLIED=x                                                     | run host-1/5-remove host-2
host-1 | remove:host-3 | LAST_APPLIED=x JOINED_HOSTS=host-1,host-2                          | hand-over host-3/6-join
host-1 | remove:host-3 | LAST_APPLIED=x JOINED_HOSTS=host-1,host-2,host-3                   | run host-1/7-start-clients
host-1 | remove:host-3 | JOINED_HOSTS=host-1 REGISTERED_HOSTS=host-1,host-4; etcd_has retired host-2 | hand-over host-3/6-join: host-3 has not been replaced
host-4 |          |                                                                    | run host-4/7-enter-swarm
host-4 |          | HAS_CREDENTIALS=no                                                 | hand-over host-1/5-remove host-4
host-4 |          | HAS_CREDENTIALS=no REGISTERED_HOSTS=host-1,host-2,host-3           | run host-4/7-clear
host-1 | remove:host-3 | OPTIONS[--join]=host-4                                             | run host-1/7-join-client host-4
ROWS
}

# bats test_tags=quick
@test "every replaced client host joins before a database is updated" {
  local joined='OPTIONS[--join]=eu-worker-1 OPTIONS[--writes-paused]=yes REGISTERED_HOSTS=eu-1,eu-2,eu-3,eu-4,eu-worker-1'
  assert_decisions five-servers-and-clients <<ROWS
eu-1 | clients       | ${joined} LAST_APPLIED=x                           | hand-over eu-worker-2/7-clear: eu-worker-2 has not been replaced
eu-1 | clients       | ${joined} LAST_APPLIED=x CLIENTS_WITHOUT_OLD_DATA=eu-worker-2 | hand-over eu-1/7-join-client eu-worker-2: eu-worker-2 has not been replaced
eu-1 | clients       | ${joined} LAST_APPLIED=x; etcd_has retired eu-worker-2 | run databases/re-add
eu-1 | clients       | ${joined},eu-worker-2 LAST_APPLIED=x               | run databases/re-add
eu-1 | clients       | ${joined}                                          | run databases/re-add
ROWS
}

# bats test_tags=quick
@test "servers return in any order" {
  assert_decisions three-servers-two-lost <<'ROWS'
host-3 | reattach:host-3 | JOINED_HOSTS=host-1,host-3                        | hand-over host-2/6-reattach
host-3 | reattach:host-3 | JOINED_HOSTS=host-1,host-3 OPTIONS[--also]=host-2 | hand-over host-1/5-remove host-2
host-2 | reattach:host-2 |                                                   | hand-over host-1/8-verify
ROWS
}

# bats test_tags=quick
@test "a client host with a quarantined instance is visited once" {
  assert_decisions guide-rejoin <<'ROWS'
host-1 | clients       | etcd_has quarantine host-4; LAST_APPLIED=x                   | hand-over databases/promote
host-1 | clients       | etcd_has quarantine host-4; LAST_APPLIED=x DOWN_HOSTS=host-4 | run host-1/8-verify
host-1 | clients       | etcd_has quarantine host-4;                                  | run host-1/8-verify
host-4 | client-swarm  | etcd_has quarantine host-4;                                  | hand-over host-1/7-start-clients
ROWS
}

# bats test_tags=quick
@test "the first host to return is the one that ends the most outages" {
  local one='{\"awaited_hosts\":[\"host-3\"]}' both='{\"awaited_hosts\":[\"host-2\",\"host-3\"]}'
  assert_decisions three-servers-two-lost <<ROWS
host-1 | start | JOINED_HOSTS=host-1 NODES=[${one}]           | hand-over host-3/6-reattach
host-1 | start | JOINED_HOSTS=host-1 NODES=[${both}]          | hand-over host-2/6-reattach
host-1 | start | JOINED_HOSTS=host-1 NODES=[${both},${one}]   | hand-over host-3/6-reattach
host-2 |       | JOINED_HOSTS=host-1 NODES=[${one}]           | run host-2/6-reattach
ROWS
}

# bats test_tags=quick
@test "on systemd, a database beyond the recovery host is verified on its own host, once in each run" {
  local checked='etcd_has instance host-2; INCIDENT=checked' status='OPTIONS[--status]=yes'
  local verified="etcd_has instance host-2; INCIDENT='verified host-1 host-2 host-3 host-4'"
  assert_decisions systemd <<ROWS
host-2 | clients | etcd_has instance host-2                             | hand-over host-1/7-start-clients
host-2 | clients | ${checked}                                           | verify-here databases/verify-databases
host-2 | clients | ${checked} IS_VERIFIED_HERE=yes                      | hand-over host-1/7-start-clients
host-3 | clients | ${checked}                                           | hand-over host-1/7-start-clients
host-2 | clients | ${verified}                                          | verify-here databases/verify-databases
host-2 | clients | ${verified} ${status}                                | finished
host-1 | clients | ${checked} ${status}                                 | hand-over databases/verify-databases
host-1 | clients | ${checked} ${status} OPTIONS[--skip-verification]=app | run host-1/8-verify
host-1 | clients | etcd_has report; ${checked} ${status}                | run host-1/8-verify
host-1 | clients | etcd_has report 0; ${checked} ${status}              | hand-over databases/verify-databases
host-2 | clients | etcd_has report; ${checked} ${status}                | hand-over host-1/7-start-clients
ROWS
}
