#!/usr/bin/env bats
# watch.sh with etcd, certificates, backups and rehearsals in every state. triage.sh runs it against a real etcd.

setup_file() {
  cd "${BATS_TEST_DIRNAME}/../.."
  test/tools/node test/monitoring/emit.ts "${BATS_FILE_TMPDIR}"
}

setup() {
  bats_load_library bats-support
  bats_load_library bats-assert
  load watched
  load ../tools/shell-errors
  create_watched_host "${BATS_FILE_TMPDIR}/default" "${BATS_TEST_TMPDIR}"
  wrapper=()
}

assert_status_line() {
  local expected="$1" pattern="$2" names=(OK WARNING CRITICAL UNKNOWN)
  run "${wrapper[@]}" bash "${root}/before/watch.sh"
  assert_output --regexp "^${names[expected]}: "
  assert_output --regexp "${pattern}"
  assert_equal "${status}" "${expected}"
  assert_equal "${#lines[@]}" 1
}

# Without a value, the metric must be absent.
assert_metric() {
  local name="$1" expected="${2:-}" found
  found=$(bash "${root}/before/watch.sh" --metrics | sed -n "s/^plan_${name}{cluster=\"acme\",host=\"host-1\"} //p")
  assert_equal "${name} ${found}" "${name} ${expected}"
}

# Expects the labels of an info metric, other than the cluster and the host. Without any, the metric must be absent.
assert_labels() {
  local name="$1" expected="${2:-}" found
  found=$(bash "${root}/before/watch.sh" --metrics | sed -n "s/^plan_${name}{cluster=\"acme\",host=\"[^\"]*\",\(.*\)} 1$/\1/p")
  assert_equal "${found}" "${expected}"
}

@test "a healthy cluster is OK, with every released metric" {
  assert_status_line 0 '3 of 3 voters healthy; an etcd certificate expires in (399|400) days; last backup 0 hours ago'
  for name in voters needed tolerated snapshot_age certificate_days rehearsal_age rehearsal_passed; do
    assert_output --regexp "\|.* ${name}=[0-9]"
  done
  cd "${root}"
  run bash before/watch.sh
  assert_success
  assert_output --partial 'OK: 3 of 3 voters'
  run bash before/watch.sh --metrics
  assert_success
  for name in {watch,snapshot,certificate_expiry,rehearsal}_timestamp_seconds {watch,rehearsal}_success \
    etcd_{has_leader,voters,voters_needed,losses_tolerated}; do
    assert_line --regexp "^plan_${name}\{cluster=\"acme\",host=\"host-1\"\} [1-9]"
  done
  refute_output --partial 'secret'
}

@test "warns when one more failure would lose quorum, even if the local member is the one that is down" {
  set_states leader leader off
  assert_status_line 1 '2 of 3 voters healthy, one more failure would lose quorum;'
  assert_metric etcd_losses_tolerated 0
  set_states off leader leader
  assert_status_line 1 '2 of 3 voters healthy'
  assert_metric watch_success 1
}

@test "a learner does not count as a voter" {
  set_members voter voter learner
  assert_status_line 1 '2 of 2 voters healthy'
  assert_metric etcd_voters 2
}

@test "a member that the bundle does not know is reported, and its vote counts" {
  set_members voter voter voter voter
  set_states leader leader leader leader
  assert_status_line 1 'unknown to this bundle \(host-4\).*4 of 4 voters healthy;'
  assert_metric etcd_unknown_members 1
}

@test "a lost quorum is critical, also after the member has restarted" {
  set_states leaderless off off
  assert_status_line 2 'etcd has no leader'
  set_states starting off off
  assert_status_line 2 'etcd has no leader'
  assert_metric etcd_has_leader 0
  assert_metric etcd_voters 3
  assert_metric etcd_losses_tolerated
}

@test "an inconclusive probe is unknown, not a lost quorum" {
  for states in 'off off off' 'slow off off' 'starting starting off'; do
    # shellcheck disable=SC2086  # one word for each member
    set_states ${states}
    assert_status_line 3 'could not determine the state of etcd'
    assert_metric etcd_has_leader
  done
  set_states leader leader leader
  echo 'Internal Server Error' >"${root}/members"
  assert_status_line 3 'could not determine the state of etcd'
  assert_metric etcd_has_leader 1
  assert_metric etcd_voters
  assert_metric etcd_unknown_members
  assert_metric watch_success 0
}

@test "in a split brain, each server exports the cluster of its own member" {
  restore_on_first_host
  set_cluster_ids 2f c1 c1
  assert_labels etcd_cluster_info 'etcd_cluster_id="2f",voters="host-1"'
  set_host host-3
  assert_labels etcd_cluster_info 'etcd_cluster_id="c1",voters="host-1,host-2,host-3"'
}

@test "a server whose own member has no leader exports no cluster" {
  for state in leaderless starting off; do
    set_states "${state}" leader leader
    assert_labels etcd_cluster_info
    assert_metric watch_success 1
  done
}

@test "another member's cluster ID never stands in for that of the local member" {
  echo 'Internal Server Error' >"${root}/host-1.members"
  assert_status_line 3 'could not read the cluster ID of the local etcd member'
  assert_labels etcd_cluster_info
}

@test "the bundle's digest is that of SHA256SUMS, but only if the installed scripts match it" {
  assert_labels bundle_info "digest=\"$(sha256sum <"${root}/SHA256SUMS" | head -c 12)\""
  echo edited >"${root}/before/backup.sh"
  assert_labels bundle_info 'digest="unknown"'
  install_bundle "${BATS_FILE_TMPDIR}/default"
  rm "${root}/SHA256SUMS"
  assert_labels bundle_info 'digest="unknown"'
  assert_status_line 0 'voters healthy'
}

@test "etcd near its quota, with an alarm, and with neither readable" {
  set_database_size 7.5e+09
  assert_status_line 1 'etcd uses 87% of its quota'
  assert_metric etcd_quota_bytes 8589934592
  echo '{"health":"false","reason":"ALARM NOSPACE"}' >"${root}/alarm"
  assert_status_line 2 'NOSPACE alarm'
  assert_metric etcd_alarm_active 1
  truncate -s 0 "${root}/alarm" "${root}/metrics"
  assert_status_line 3 'could not read the etcd alarms; could not read the etcd quota'
  assert_metric etcd_alarm_active
}

@test "certificates that expire soon, after 2050, or cannot be read" {
  ln -s /bin/false "${root}/bin/base64" # that of uutils rejects concatenated certificates
  issue_certificate 5
  assert_status_line 2 'expires in [45] days'
  issue_certificate 20000
  issue_certificate 20000 "${data}/certificates/ca"
  assert_status_line 0 'expires in (19999|20000) days'
  issue_certificate 20 "${data}/certificates/ca"
  assert_status_line 1 'expires in (19|20) days'
  head -n 2 "${data}/certificates/ca.crt" >"${data}/certificates/etcd-server.crt"
  assert_status_line 3 'could not read an etcd certificate \(certificates/etcd-server.crt\)'
  assert_metric certificate_expiry_timestamp_seconds
}

@test "the API's client certificate, and the one that it serves" {
  install_bundle "${BATS_FILE_TMPDIR}/https"
  for name in ca client server; do issue_certificate 400 "${root}/etc/${name}"; done
  cat >"${root}/with-api" <<END
ip link set lo up && ip address add 192.168.104.1/32 dev lo
openssl s_server -www -accept 3000 -cert ${root}/etc/server.crt -key ${root}/etc/server.key &>/dev/null &
until ! kill -0 \$! || : </dev/tcp/192.168.104.1/3000; do sleep 0.05; done 2>/dev/null
"\$@"
END
  wrapper=(timeout 60 unshare --map-root-user --net --pid --fork --kill-child bash "${root}/with-api")
  assert_status_line 0 'an API certificate expires in (399|400) days'
  issue_certificate 20 "${root}/etc/client"
  assert_status_line 1 'an API certificate expires in (19|20) days'
  issue_certificate 5 "${root}/etc/server"
  assert_status_line 2 'an API certificate expires in [45] days'
  rm "${root}/etc/server.crt"
  assert_status_line 3 'could not read the certificate of https://192.168.104.1:3000'
  set_states off leader leader
  assert_status_line 1 'an API certificate expires in (19|20) days'
}

@test "a bare snapshot of an earlier release is dated, but is not a complete backup" {
  rm -- "${data}/plan-recovery/backup"
  touch "${data}/plan-recovery/snapshots/20260101T000000Z.db"
  assert_status_line 1 'a bare etcd snapshot cannot restore a new machine'
  assert_metric backup_complete 0
  touch -d '73 hours ago' "${data}"/plan-recovery/snapshots/*.db
  touch -d '9 days ago' "${data}/plan-recovery/snapshots/z.db"
  assert_status_line 1 'last backup 3 days ago'
  rm -- "${data}"/plan-recovery/snapshots/*.db
  assert_status_line 1 'no backup found'
  assert_metric snapshot_timestamp_seconds
  assert_metric watch_success 1
}

@test "an archive that is recent, incomplete, dated in the future, or deleted" {
  touch "${root}/a b.tar"
  write_status backup '1 hour ago' "file ${root}/a b.tar" 'complete yes'
  assert_status_line 0 'last backup 1 hour ago'
  write_status backup now "file ${root}/a b.tar" 'complete no'
  assert_status_line 1 'the last backup is incomplete'
  write_status backup 'next year' "file ${root}/a b.tar" 'complete yes'
  assert_status_line 1 'dated in the future'
  assert_metric snapshot_timestamp_seconds
  write_status backup now "file ${root}/deleted.tar" 'complete yes'
  assert_status_line 1 'no backup found'
}

@test "an hourly off-host copy that is missing, old, or recent" {
  rm -- "${data}/plan-recovery/off-host-copy"
  assert_status_line 1 'losing every server loses everything'
  install_bundle "${BATS_FILE_TMPDIR}/off-host"
  assert_status_line 1 'no off-host copy found'
  write_status off-host-copy '4 hours ago'
  assert_status_line 1 'last off-host copy 4 hours ago'
  write_status off-host-copy '2 hours ago'
  assert_status_line 0 'off_host_copy_age=72'
}

@test "a recovery is a warning until it is finished" {
  local directory="${data}/plan-recovery/acme-host-1-0123456789ab-1"
  mkdir "${directory}"
  touch "${directory}/id"
  echo 'started 1' >"${directory}/steps"
  assert_status_line 1 'recovery acme-host-1-0123456789ab-1 is unfinished \(started\)'
  assert_metric recovery_unfinished 1
  echo 'verify 2' >>"${directory}/steps"
  assert_metric recovery_unfinished 0
}

@test "a closed node is a warning until it is opened" {
  assert_metric closed_nodes 0
  mkdir "${data}/plan-recovery/closed"
  printf '%s\n' n2 n3 >"${data}/plan-recovery/closed/db1"
  assert_status_line 1 'closed to clients \(db1:n2 db1:n3\)'
  assert_metric closed_nodes 2
}

@test "a promotion hold is critical until it is lifted" {
  assert_metric promotion_holds 0
  mkdir "${data}/plan-recovery/holds"
  touch "${data}"/plan-recovery/holds/{db1:n1,db2:n3}
  assert_status_line 2 'read-only \(db1:n1 db2:n3\): run sudo bash recover.sh on host-1'
  assert_metric promotion_holds 2
  rm -- "${data}"/plan-recovery/holds/*
  assert_status_line 0 'voters healthy'
}

@test "a rehearsal that failed, is old, or is missing" {
  write_status rehearsal '1 hour ago' 'result failed'
  assert_status_line 1 'the last rehearsal failed'
  assert_metric rehearsal_success 0
  write_status rehearsal '361 hours ago' 'result passed'
  assert_status_line 1 'last rehearsal 15 days ago'
  rm -- "${data}/plan-recovery/rehearsal"
  assert_status_line 1 'no rehearsal found'
  assert_metric rehearsal_success
}

@test "a stack file that pins a node that no longer exists" {
  install_bundle "${BATS_FILE_TMPDIR}/stack-file"
  assert_status_line 0 'voters healthy'
  printf '%s\n' '- node.id==abc # was node.id==old' "- 'node.id == def'" >"${root}/etc/stack.yaml"
  assert_status_line 3 'could not list the Swarm nodes'
  echo '{"Swarm":{"LocalNodeState":"active","ControlAvailable":false}}' >"${root}/docker-info"
  assert_status_line 0 'voters healthy'
  assert_metric stack_stale_nodes
  printf '%s\n' abc defg >"${root}/docker-node"
  assert_status_line 1 'pins services to Swarm nodes that no longer exist \(def\)'
  assert_metric stack_stale_nodes 1
  ln -s /bin/false "${root}/bin/sort"
  assert_status_line 3 'could not read the stack file'
  rm "${root}/bin/sort"
  echo def >>"${root}/docker-node"
  assert_status_line 0 'voters healthy'
}

@test "a systemd server without the start guard" {
  install_bundle "${BATS_FILE_TMPDIR}/systemd"
  assert_status_line 1 'the start guard is not installed'
  install -D /dev/stdin "${root}/etc/systemd/system/pgedge-control-plane.service.d/plan-start-guard.conf" <<<'[Service]'
  assert_status_line 0 'voters healthy'
  assert_metric start_guard_installed 1
}

@test "the runbook's cron line writes a readable file under umask 077" {
  command=$(sed -n "s#/TEXTFILES#${root}#; s#/BUNDLE#${root}#; s/^\* \* \* \* \* root //p" \
    "${BATS_TEST_DIRNAME}/../../templates/runbook.md.hbs")
  env -i PATH=/usr/bin:/bin sh -c "umask 077; ${command}"
  assert_equal "$(stat -c %a "${root}/plan.prom")" 644
  grep -q '^plan_watch_success.* 1$' "${root}/plan.prom"
}

@test "the worst result comes first" {
  issue_certificate 20
  set_states slow off off
  assert_status_line 3 'run triage.sh; an etcd certificate expires in .. days; last backup'
  set_states leaderless off off
  assert_status_line 2 ': etcd has no leader: run triage.sh; an etcd certificate'
}

@test "another machine, an unknown option, and --help" {
  set_host host-9
  assert_status_line 3 'cannot read a data directory of cluster acme'
  run bash "${root}/before/watch.sh" --metrics
  assert_failure 3
  run bash "${root}/before/watch.sh" --apply
  assert_failure 3
  assert_output 'UNKNOWN: unknown argument --apply. See watch.sh --help'
  run bash "${root}/before/watch.sh" --help
  assert_success
  assert_line --partial 'Nagios plugin'
}
