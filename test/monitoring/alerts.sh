#!/usr/bin/env bash
# The alert rules of a bundle in a real Prometheus. By promtool: which of them fire when a host is cut, in simulated
# time. Then what watch.sh prints on three hosts, through the textfile directory of node_exporter.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
if [[ -z "${ROOM:-}" ]]; then
  bash test/packages.sh .cache/prometheus bookworm prometheus prometheus-node-exporter
  ROOM=$(mktemp -d)
  export ROOM
  node_modules/.bin/tsx test/monitoring/emit.ts generated/three-servers-two-lost/inventory.json "${ROOM}"
  status=0
  space=(unshare --net --pid --fork --kill-child --mount-proc)
  ((EUID == 0)) || space+=(--map-root-user)
  "${space[@]}" bash "${BASH_SOURCE[0]}" || status=$?
  rm -rf -- "${ROOM}"
  exit "${status}"
fi

PATH="${PWD}/.cache/prometheus/usr/bin:${PATH}"
number=0 failed=0
expect() { # WHAT COMMAND...
  number=$((number + 1))
  if "${@:2}" >"${ROOM}/said" 2>&1; then
    echo "ok ${number} - $1"
  else
    echo "not ok ${number} - $1"
    sed 's/^/# /' "${ROOM}/said"
    failed=$((failed + 1))
  fi
}
firing() { # NAME...: these alerts fire, as soon as Prometheus has looked, and no others
  local tries found=''
  for tries in {1..50}; do
    found=$(curl -s --noproxy '*' http://127.0.0.1:9090/api/v1/alerts \
      | jq -r '[.data.alerts[].labels | "\(.alertname):\(.host)"] | sort | join(" ")') || true
    if [[ "${found}" == "$*" ]]; then return; fi
    sleep 0.2
  done
  echo "after ${tries} looks: ${found}"
  return 1
}
watch() { # HOST: its metrics take the place of the earlier ones at once
  this_is "$1"
  bash "${room}/before/watch.sh" --metrics >"${ROOM}/textfiles/$1.new"
  mv -- "${ROOM}/textfiles/$1.new" "${ROOM}/textfiles/$1.prom"
}

# simulate 'ALERT:HOST ...' [HOST:METRIC VALUES]...: 90 minutes in which all is well but for these values, a new one every
# minute; then exactly these alerts fire.
simulate() {
  local expected="$1" host name
  local -A values=()
  shift
  for host in host-1 host-2 host-3; do
    for name in watch_success etcd_has_leader etcd_losses_tolerated rehearsal_success; do values["${host}:${name}"]='1x90'; done
    for name in snapshot rehearsal; do values["${host}:${name}_timestamp_seconds"]='0x90'; done
    values["${host}:watch_timestamp_seconds"]='0+60x90'
    values["${host}:etcd_voters"]='3x90'
    values["${host}:certificate_expiry_timestamp_seconds"]='8640000x90'
  done
  while (($# > 0)); do
    for name in "${!values[@]}"; do
      # shellcheck disable=SC2053  # a pattern
      if [[ "${name}" == $1 ]]; then values["${name}"]="$2"; fi
    done
    shift 2
  done
  {
    printf '%s\n' 'rule_files: [before/alerts.yml]' 'evaluation_interval: 1m' 'tests:' '- interval: 1m' '  input_series:'
    for name in "${!values[@]}"; do
      printf "  - { series: 'plan_%s{cluster=\"acme\",host=\"%s\"}', values: '%s' }\n" "${name#*:}" "${name%%:*}" "${values["${name}"]}"
    done
    printf '%s\n' '  promql_expr_test:' \
      "  - expr: count by (alertname, host) (ALERTS{alertstate='firing'})" '    eval_time: 90m' '    exp_samples:'
    for name in ${expected}; do
      host="${name#*:}"
      printf "    - { labels: '{alertname=\"ControlPlane%s\"%s}', value: 1 }\n" "${name%:*}" "${host:+,host=\"${host}\"}"
    done
  } >"${ROOM}/simulated.yml"
  promtool test rules "${ROOM}/simulated.yml"
}

expect 'the rules are valid' promtool check rules "${ROOM}/before/alerts.yml"
expect 'all is well' simulate ''
expect 'a host is cut: it is silent, and the others can lose no more' \
  simulate 'NotWatched:host-3 QuorumThin:host-1 QuorumThin:host-2' 'host-3:*' '1x30' 'host-[12]:etcd_losses_tolerated' '0x90'
expect 'all hosts are cut' simulate 'HasNoLeader: NotWatched:host-1 NotWatched:host-2 NotWatched:host-3' '*' '1x30'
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
expect 'a certificate ends in 20 days' simulate 'CertificateEnds:host-1' \
  'host-1:certificate_expiry_timestamp_seconds' '1728000x90'

# shellcheck source=test/monitoring/watched.bash
. test/monitoring/watched.bash
ip link set lo up
mkdir "${ROOM}/textfiles"
watched "${ROOM}" "${ROOM}/host"
sed 's/for: .*/for: 0s/' "${ROOM}/before/alerts.yml" >"${ROOM}/at-once.yml"
cat >"${ROOM}/prometheus.yml" <<'YAML'
global: { scrape_interval: 1s, evaluation_interval: 1s }
rule_files: [at-once.yml]
scrape_configs: [{ job_name: node, static_configs: [{ targets: ['127.0.0.1:9100'] }] }]
YAML
prometheus-node-exporter --collector.disable-defaults --collector.textfile \
  --collector.textfile.directory="${ROOM}/textfiles" --web.listen-address=127.0.0.1:9100 >"${ROOM}/exporter.log" 2>&1 &
prometheus --config.file="${ROOM}/prometheus.yml" --storage.tsdb.path="${ROOM}/series" \
  --web.listen-address=127.0.0.1:9090 >"${ROOM}/prometheus.log" 2>&1 &
expect 'watch.sh has not run yet' \
  firing ControlPlaneHasNoLeader:null ControlPlaneNotWatched:host-1 ControlPlaneNotWatched:host-2 ControlPlaneNotWatched:host-3
for host in host-1 host-2 host-3; do watch "${host}"; done
expect 'promtool accepts the metrics' promtool check metrics <"${ROOM}/textfiles/host-1.prom"
expect 'all is well on three hosts' firing
are leader leader off
rm -- "${ROOM}/textfiles/host-3.prom"
for host in host-1 host-2; do watch "${host}"; done
expect 'host-3 is cut' firing ControlPlaneNotWatched:host-3 ControlPlaneQuorumThin:host-1 ControlPlaneQuorumThin:host-2

echo "1..${number}"
echo "alerts: $((number - failed)) passed, ${failed} failed"
((failed == 0))
