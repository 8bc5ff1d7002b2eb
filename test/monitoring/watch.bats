#!/usr/bin/env bats
# watch.sh with etcd, certificates, snapshots and rehearsals in every state. test/monitoring/triage.sh has real members.

setup_file() {
  cd "${BATS_TEST_DIRNAME}/../.."
  node_modules/.bin/tsx test/monitoring/emit.ts generated/three-servers-two-lost/inventory.json "${BATS_FILE_TMPDIR}"
}

setup() {
  bats_load_library bats-support
  bats_load_library bats-assert
  load watched
  watched "${BATS_FILE_TMPDIR}" "${BATS_TEST_TMPDIR}"
}

# says STATUS TEXT: the line has the text, and begins with the word for the exit status.
says() {
  local words=(OK WARNING CRITICAL UNKNOWN)
  run bash "${room}/before/watch.sh"
  assert_equal "${status}" "$1"
  assert_equal "${#lines[@]}" 1
  assert_output --partial "$2"
  assert_equal "${output%%:*}" "${words["$1"]}"
}

# measures NAME [VALUE]: --metrics has this value, or nothing of that name.
measures() {
  local found
  found=$(bash "${room}/before/watch.sh" --metrics | sed -n "s/^plan_$1{cluster=\"acme\",host=\"host-1\"} //p")
  assert_equal "$1 ${found}" "$1 ${2:-}"
}

@test "a healthy cluster, from any directory, and through triage.sh" {
  says 0 '3 of 3 voters answer, and 2 are needed; the first certificate ends in 399 d; the newest snapshot is 0 h old; the last'
  assert_output --partial '| voters=3 needed=2 tolerated=1 snapshot_age='
  cd "${room}"
  run bash triage.sh --watch-line
  assert_success
  assert_output --partial 'OK: 3 of 3 voters'
  run bash triage.sh --metrics
  assert_success
  assert_line 'plan_etcd_losses_tolerated{cluster="acme",host="host-1"} 1'
  assert_equal "$(grep -c '^plan_' <<<"${output}")" 10
  refute_output --partial 'secret'
}

@test "one voter down, also if it is the one of this host: no more may be lost" {
  are leader leader off
  says 1 '2 of 3 voters answer, and 2 are needed;'
  measures etcd_losses_tolerated 0
  are off leader leader
  says 1 '2 of 3 voters answer, and 2 are needed;'
  measures watch_success 1
}

@test "a learner does not vote: with two voters none may be lost" {
  members '' '' '"isLearner":true,'
  says 1 '2 of 2 voters answer, and 2 are needed;'
  measures etcd_voters 2
}

@test "the quorum is lost: the member of this host says so, or has found no leader since its start" {
  are leaderless off off
  says 2 'etcd has no leader'
  are starting off off
  says 2 'etcd has no leader'
  measures etcd_has_leader 0
  measures etcd_voters 3
  measures etcd_losses_tolerated
}

@test "no clear answer is no loss: nobody answers, or one is too slow, or who votes is not known" {
  are off off off
  says 3 'no clear answer from etcd'
  measures etcd_has_leader
  measures etcd_voters
  measures watch_success 0
  are slow off off
  says 3 'no clear answer from etcd'
  measures etcd_has_leader
  are leader leader leader
  echo 'Internal Server Error' >"${room}/members"
  says 3 'no clear answer from etcd'
  measures etcd_has_leader 1
}

@test "a certificate that ends soon, one that ends after 2050, and one that cannot be read" {
  certify 20
  says 1 'the first certificate ends in 19 d'
  certify 5
  says 2 'the first certificate ends in 4 d'
  certify 20000
  says 0 'the first certificate ends in 19999 d'
  cp -- "${data}/certificates/etcd-user.crt" "${data}/certificates/ca.crt"
  certify 20
  says 1 'the first certificate ends in 19 d'
  head -n 2 "${data}/certificates/ca.crt" >"${data}/certificates/etcd-server.crt"
  says 3 'a certificate cannot be read'
  measures certificate_expiry_timestamp_seconds
}

@test "an old snapshot next to an older one, and none" {
  touch -d '3 days ago' "${data}"/plan-recovery/snapshots/*.db
  touch -d '9 days ago' "${data}/plan-recovery/snapshots/z.db"
  says 1 'the newest snapshot is 72 h old'
  rm -- "${data}"/plan-recovery/snapshots/*.db
  says 1 'there is no snapshot'
  measures snapshot_timestamp_seconds
  measures watch_success 1
}

@test "a rehearsal that failed, an old one, and none" {
  rehearsed failed '1 hour ago'
  says 1 'the last rehearsal failed 0 d ago'
  measures rehearsal_success 0
  rehearsed passed '15 days ago'
  says 1 'the last rehearsal passed 15 d ago'
  rm -- "${data}/plan-recovery/rehearsal"
  says 1 'there is no rehearsal'
  measures rehearsal_success
}

@test "the worst comes first: a leader that is missing, then what is not known, then the rest" {
  certify 20
  are slow off off
  says 3 'UNKNOWN: no clear answer from etcd: run triage.sh; the first certificate ends in 19 d; the newest'
  are leaderless off off
  says 2 'CRITICAL: etcd has no leader: run triage.sh; the first certificate'
}

@test "another machine, a wrong option, help" {
  this_is host-9
  says 3 'no data of acme can be read here'
  run bash "${room}/before/watch.sh" --metrics
  assert_failure 3
  run bash "${room}/before/watch.sh" --apply
  assert_failure 3
  assert_output 'UNKNOWN: unknown argument --apply. See watch.sh --help'
  run bash "${room}/before/watch.sh" --help
  assert_success
  assert_line --partial 'Exit status, as of a Nagios plugin'
}
