#!/usr/bin/env bash
# Tests the alert rules with promtool in simulated time, then in a real Prometheus that scrapes the output of
# watch.sh through node_exporter.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
if (($$ != 1)); then
  bash test/packages.sh .cache/prometheus bookworm prometheus prometheus-node-exporter
  WORK=$(mktemp -d)
  export WORK
  test/tools/node test/monitoring/emit.ts "${WORK}"
  status=0
  space=(unshare --net --pid --fork --kill-child --mount-proc)
  ((EUID == 0)) || space+=(--map-root-user)
  "${space[@]}" bash "${BASH_SOURCE[0]}" || status=$?
  rm -rf -- "${WORK}"
  exit "${status}"
fi

PATH="${PWD}/.cache/prometheus/usr/bin:${PATH}"
# shellcheck source=test/host/tap.bash
. test/host/tap.bash
quietly() { "$@" >"${WORK}/output" 2>&1; }
expect() { check "$1" quietly "${@:2}"; } # WHAT COMMAND...
firing() { # NAME...: these alerts fire, as soon as Prometheus has evaluated them, and no others
  local tries found=''
  for tries in {1..50}; do
    found=$(curl -s --noproxy '*' http://127.0.0.1:9090/api/v1/alerts \
      | jq -r '[.data.alerts[].labels | "\(.alertname):\(.host)"] | sort | join(" ")') || true
    if [[ "${found}" == "$*" ]]; then return; fi
    sleep 0.2
  done
  echo "after ${tries} tries: ${found}"
  return 1
}
watch() { # HOST: its metrics take the place of the earlier ones at once
  set_host "$1"
  bash "${root}/before/watch.sh" --metrics >"${WORK}/textfiles/$1.new"
  mv -- "${WORK}/textfiles/$1.new" "${WORK}/textfiles/$1.prom"
}

old_cluster='etcd_cluster_info:etcd_cluster_id="c1",voters="host-1,host-2,host-3"'
restored='etcd_cluster_info:etcd_cluster_id="2f",voters="host-1"'

# With within=90m, an alert that has fired at any time counts.
# simulate 'ALERT:HOST ...' [HOST:METRIC VALUES]...: 90 minutes in which everything is healthy except for these values, a new one every
# minute; then exactly these alerts fire. HOST:METRIC is a pattern, or HOST:METRIC:LABELS for a further series.
simulate() {
  local expected="$1" host name metric labels
  local -A values=()
  shift
  for host in host-1 host-2 host-3; do
    for name in watch_success etcd_has_leader etcd_losses_tolerated rehearsal_success; do values["${host}:${name}"]='1x90'; done
    for name in backup_complete start_guard_installed etcd_database_bytes; do values["${host}:${name}"]='1x90'; done
    for name in {snapshot,rehearsal,off_host_copy}_timestamp_seconds etcd_{alarm_active,unknown_members} stack_stale_nodes \
      promotion_holds closed_nodes recovery_unfinished; do
      values["${host}:${name}"]='0x90'
    done
    for name in database_losses_to_{read_only,last_copy} losses_to_lose_quorum; do values["${host}:${name}"]='2x90'; done
    for name in database_{off_host_repository,backup_age_seconds}; do values["${host}:${name}"]='1x90'; done
    values["${host}:database_rebuild_obstacles"]='0x90'
    values["${host}:etcd_quota_bytes"]='100x90'
    values["${host}:api_certificate_expiry_timestamp_seconds"]='8640000x90'
    values["${host}:watch_timestamp_seconds"]='0+60x90'
    values["${host}:etcd_voters"]='3x90'
    values["${host}:${old_cluster}"]='1x90'
    values["${host}:bundle_info:digest=\"a\""]='1x90'
    values["${host}:certificate_expiry_timestamp_seconds"]='8640000x90'
  done
  while (($# > 0)); do
    if [[ "$1" == *:*:* ]]; then values["$1"]="$2"; fi
    for name in "${!values[@]}"; do
      # shellcheck disable=SC2053  # a pattern
      if [[ "${name}" == $1 ]]; then values["${name}"]="$2"; fi
    done
    shift 2
  done
  {
    printf '%s\n' "rule_files: [${variant:-default}/before/alerts.yml]" 'evaluation_interval: 1m' 'tests:' '- interval: 1m' '  input_series:'
    for name in "${!values[@]}"; do
      IFS=: read -r host metric labels <<<"${name}"
      printf "  - { series: 'plan_%s{cluster=\"acme\",host=\"%s\"%s}', values: '%s' }\n" \
        "${metric}" "${host}" "${labels:+,${labels}}" "${values["${name}"]}"
    done
    printf '%s\n' '  promql_expr_test:' \
      "  - expr: count by (alertname, host) (last_over_time(ALERTS{alertstate='firing'}[${within:-30s}]))" \
      '    eval_time: 90m' '    exp_samples:'
    for name in ${expected}; do
      host="${name#*:}"
      printf "    - { labels: '{alertname=\"ControlPlane%s\"%s}', value: 1 }\n" "${name%:*}" "${host:+,host=\"${host}\"}"
    done
  } >"${WORK}/simulated.yml"
  promtool test rules "${WORK}/simulated.yml"
}

expect 'the rules are valid' promtool check rules "${WORK}/default/before/alerts.yml"
expect 'all is well' simulate ''
expect 'a host is down: it is silent, and the others can lose no more' \
  simulate 'NotWatched:host-3 QuorumThin:host-1 QuorumThin:host-2' 'host-3:*' '1x30' 'host-[12]:etcd_losses_tolerated' '0x90'
expect 'all hosts are down' simulate 'HasNoLeader: NotWatched:host-1 NotWatched:host-2 NotWatched:host-3' '*' '1x30'
expect 'a textfile is no longer written' simulate 'NotWatched:host-2' 'host-2:watch_timestamp_seconds' '0+60x30 1800x60'
expect 'a host that restarts is no alert' simulate '' '*:etcd_losses_tolerated' '1x82 0x7'
expect 'the quorum is lost' simulate 'HasNoLeader:host-1' 'host-1:etcd_has_leader' '0x90' 'host-1:etcd_losses_tolerated' '_x90'
expect 'no clear answer' simulate 'Unclear:host-1' 'host-1:watch_success' '0x90' 'host-1:etcd_*' '_x90'
expect 'a member was removed' simulate 'VotersChanged:host-1' 'host-1:etcd_voters' '2x90'
expect 'an old snapshot, and none' simulate 'SnapshotMissing:host-1 SnapshotMissing:host-2' \
  'host-1:snapshot_timestamp_seconds' '-200000x90' 'host-2:snapshot_timestamp_seconds' '_x90'
expect 'a failed rehearsal, an old one, and none' \
  simulate 'RehearsalMissing:host-1 RehearsalMissing:host-2 RehearsalMissing:host-3' 'host-1:rehearsal_success' '0x90' \
  'host-2:rehearsal_timestamp_seconds' '-1300000x90' 'host-3:rehearsal_*' '_x90'
expect 'a certificate expires in 20 days' simulate 'CertificateEnds:host-1' \
  'host-1:certificate_expiry_timestamp_seconds' '1728000x90'
expect 'an alarm, and a database near its quota' simulate 'EtcdAlarm:host-1 EtcdNearQuota:host-2' \
  'host-1:etcd_alarm_active' '1x90' 'host-2:etcd_database_bytes' '85x90'
expect 'a split brain' simulate 'SplitBrain:' "host-1:${old_cluster}" '1x60 stale' "host-1:${restored}" '_x61 1x29'
expect 'a split brain in which both clusters have the same ID' simulate 'SplitBrain:' \
  "host-1:${old_cluster}" '_x90' "host-1:${restored/2f/c1}" '1x90'
within=90m expect 'a leader election is no split brain' simulate '' 'host-[12]:etcd_cluster_info*' '1x40 stale 1x48'
within=90m expect 'nor is a recovery, in which the servers report each new member a minute apart' simulate '' \
  '*:etcd_cluster_info*' '1x9 stale' "host-1:${restored}" '_x20 1x10 stale' \
  "host-1:${restored/host-1/host-1,host-2}" '_x31 1x1 stale' "host-2:${restored/host-1/host-1,host-2}" '_x30 1x3 stale' \
  "host-1:${old_cluster/c1/2f}" '_x33 1x57' "host-2:${old_cluster/c1/2f}" '_x34 1x56' "host-3:${old_cluster/c1/2f}" '_x32 1x58'
within=90m expect 'nor are the last metrics of a watch.sh that has stopped' simulate 'NotWatched:host-2' \
  'host-2:watch_timestamp_seconds' '0+60x30 1800x60' 'host-[13]:etcd_cluster_info*' '1x29 stale' "host-1:${restored}" '_x30 1x60'
expect 'a server has another bundle' simulate 'BundlesDiffer:' 'host-2:bundle_info*' '_x90' 'host-2:bundle_info:digest="b"' '1x90'
expect "a server runs an earlier release's watch.sh" simulate 'BundlesDiffer:' 'host-2:*_info*' '_x90'
expect 'all of them do' simulate '' '*_info*' '_x90'
expect 'no server can tell its bundle' simulate 'BundlesDiffer:' '*:bundle_info*' '_x90' \
  'host-1:bundle_info:digest="unknown"' '1x90' 'host-2:bundle_info:digest="unknown"' '1x90' 'host-3:bundle_info:digest="unknown"' '1x90'
within=90m expect 'a new bundle reaches all servers within 40 minutes' simulate '' \
  'host-1:bundle_info*' '1x9 stale' 'host-1:bundle_info:digest="b"' '_x10 1x80' \
  'host-[23]:bundle_info*' '1x49 stale' 'host-2:bundle_info:digest="b"' '_x50 1x40' 'host-3:bundle_info:digest="b"' '_x50 1x40'
expect 'an unknown member' simulate 'UnknownMembers:host-1' 'host-1:etcd_unknown_members' '1x90'
expect 'an unfinished recovery' simulate 'RecoveryUnfinished:host-1' 'host-1:recovery_unfinished' '1x90'
expect 'a promotion hold' simulate 'PromotionHeld:host-1' 'host-1:promotion_holds' '1x90'
expect 'a closed node' simulate 'NodeClosed:host-1' 'host-1:closed_nodes' '1x90'
expect 'no off-host target' simulate 'OffHostCopyMissing:host-1' 'host-1:off_host_*' '_x90'
expect 'a database with one copy' simulate 'DatabaseHasOneCopy:host-1 DatabaseHasNoRepository:host-1' \
  'host-1:database_losses_to_last_copy' '1x90' 'host-1:database_off_host_repository' '0x90'
expect 'a database that cannot be rebuilt' simulate 'DatabaseCannotBeRebuilt:host-1' 'host-1:database_rebuild_obstacles' '1x90'
expect 'an old database backup, and none' simulate 'DatabaseBackupMissing:host-1 DatabaseBackupMissing:host-2' \
  'host-1:database_backup_age_seconds' '700000x90' 'host-2:database_backup_age_seconds' '_x90'
expect 'one loss would stop writes' simulate 'OneHostStopsWrites:host-1 OneHostStopsWrites:host-2' \
  'host-1:database_losses_to_read_only' '1x90' 'host-2:losses_to_lose_quorum' '1x90'
expect 'an incomplete backup' simulate 'BackupIncomplete:host-1' 'host-1:backup_complete' '0x90'
variant=off-host expect 'an old off-host copy, and none' simulate 'OffHostCopyMissing:host-1 OffHostCopyMissing:host-2' \
  'host-1:off_host_*' '-9000x90' 'host-2:off_host_*' '_x90'
variant=https expect 'an API certificate expires' simulate 'ApiCertificateExpiring:host-1' 'host-1:api_*' '1728000x90'
variant=stack-file expect 'a stale stack file' simulate 'StackFileStale:host-1' 'host-1:stack_stale_nodes' '2x90'
variant=systemd expect 'no start guard' simulate 'StartGuardMissing:host-1' 'host-1:start_guard_installed' '0x90'

# shellcheck source=test/monitoring/watched.bash
. test/monitoring/watched.bash
ip link set lo up
mkdir "${WORK}/textfiles"
create_watched_host "${WORK}/default" "${WORK}/host"
# Prometheus gets the rules as the manual's command rewrites them for a web server.
ln -s default "${WORK}/acme"
grep '^sed ' templates/manual/monitoring.md | (cd "${WORK}" && bash -e)
sed 's/for: .*/for: 0s/' "${WORK}/plan-alerts.yml" >"${WORK}/at-once.yml"
cat >"${WORK}/prometheus.yml" <<'YAML'
global: { scrape_interval: 1s, evaluation_interval: 1s }
rule_files: [at-once.yml]
scrape_configs: [{ job_name: node, static_configs: [{ targets: ['127.0.0.1:9100'] }] }]
YAML
prometheus-node-exporter --collector.disable-defaults --collector.textfile \
  --collector.textfile.directory="${WORK}/textfiles" --web.listen-address=127.0.0.1:9100 >"${WORK}/exporter.log" 2>&1 &
prometheus --config.file="${WORK}/prometheus.yml" --storage.tsdb.path="${WORK}/series" \
  --web.listen-address=127.0.0.1:9090 >"${WORK}/prometheus.log" 2>&1 &
expect 'watch.sh has not run yet' \
  firing ControlPlaneHasNoLeader:null ControlPlaneNotWatched:host-1 ControlPlaneNotWatched:host-2 ControlPlaneNotWatched:host-3
for host in host-1 host-2 host-3; do watch "${host}"; done
expect 'promtool accepts the metrics' promtool check metrics <"${WORK}/textfiles/host-1.prom"
expect 'all is well on three hosts' firing

restore_on_first_host
set_cluster_ids 2f c1 c1
set_states leader off off && watch host-1
set_states off leader leader && watch host-2 && watch host-3
split=(ControlPlaneQuorumThin:host-{1,2,3} ControlPlaneSplitBrain:null ControlPlaneVotersChanged:host-1)
expect 'two clusters that cannot reach each other' firing "${split[@]}"
link=$(curl -s --noproxy '*' http://127.0.0.1:9090/api/v1/alerts \
  | jq -r '.data.alerts[] | select(.labels.alertname == "ControlPlaneSplitBrain").annotations.runbook_url')
expect 'the alert links to the web server' test "${link}" = 'https://wiki.example.com/plan/manual/partition.html#split-brain'
rm -- "${root}/host-1.members"
set_cluster_ids c1 c1 c1
set_states leader leader leader
for host in host-1 host-2; do watch "${host}"; done
install_bundle "${WORK}/off-host" && watch host-3
expect 'host-3 has the bundle of another inventory' firing ControlPlaneBundlesDiffer:null
install_bundle "${WORK}/default"

set_states leader leader off
rm -- "${WORK}/textfiles/host-3.prom"
for host in host-1 host-2; do watch "${host}"; done
expect 'host-3 is down' firing ControlPlaneNotWatched:host-3 ControlPlaneQuorumThin:host-1 ControlPlaneQuorumThin:host-2

print_summary alerts
