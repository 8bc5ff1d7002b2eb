#!/usr/bin/env bash
# Runs triage.sh and watch.sh against three real etcd members, in private namespaces. Needs root. Prints TAP.
# With --quick-jq, they use jq 1.7 even if the much slower 1.6 is installed.
# shellcheck disable=SC2312,SC2154  # a masked failure shows up in the assertion; cluster.bash sets the variables
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.." || exit
if (($$ != 1)); then
  if [[ "${1:-}" == '--quick-jq' ]]; then bash test/scripts/quick-jq.sh; fi
  exec bash test/host/isolate.sh bash test/monitoring/triage.sh "$@"
fi
test/tools/node test/monitoring/emit.ts "${WORK}" || exit
if [[ "${1:-}" == '--quick-jq' ]]; then
  mkdir "${WORK}/tools"
  bash test/scripts/quick-jq.sh "${WORK}/lib" "${WORK}/jq"
  if [[ -e "${WORK}/jq" ]]; then ln -s "${WORK}/jq" "${WORK}/tools/"; fi
fi

# shellcheck source=test/host/tap.bash
. test/host/tap.bash
stdout="${WORK}/stdout" stderr="${WORK}/stderr" run_as=()
TAP_EVIDENCE=("${stdout}" "${stderr}")

expect_status() {
  local expected="$1" title="$2" status=0
  "${run_as[@]}" bash "${WORK}/${variant:-default}/triage.sh" --host host-1 --limit 30 "${@:3}" \
    >"${stdout}" 2>"${stderr}" </dev/null || status="$?"
  check "${title} (status ${status})" test "${status}" = "${expected}"
}

expect_watch_status() {
  local expected="$1" title="$2" status=0
  bash "${WORK}/default/before/watch.sh" >"${stdout}" 2>"${stderr}" </dev/null || status="$?"
  check "${title} (status ${status})" test "${status}" = "${expected}"
}

get_cluster_labels() {
  bash "${WORK}/default/before/watch.sh" --metrics | sed -n 's/^plan_etcd_cluster_info{.*,etcd_cluster_id=\(.*\)} 1$/\1/p'
}

expect_no_text() { check "does not print: $1" test -z "$(grep -F -- "$1" "${stdout}" "${stderr}")"; }

expect_json() {
  local filter="$1" expected="$2" found
  found=$(jq -rc "${filter}" "${stdout}")
  check "${filter} is ${found}" test "${found}" = "${expected}"
}

expect_valid_evidence() {
  check 'matches the schema' grep -q 'as the schema says' <(test/tools/node test/scripts/evidence.ts "${stdout}")
}

# shellcheck source=test/monitoring/cluster.bash
. test/monitoring/cluster.bash
create_cluster
backups="${DATA}/plan-recovery/snapshots" archive="${WORK}/off-host copy.tar"
mkdir -p "${backups}" "${DATA}/plan-recovery/acme-host-1-1/before/etcd"
ctl snapshot save "${backups}/good.db" >/dev/null 2>&1
(head -c 5000 "${backups}/good.db" && echo x && tail -c +5003 "${backups}/good.db") >"${backups}/bad.db"
write_archive "${backups}/good.db" "${archive}"
cp -- "${archive}" "${backups}/acme-host-1-20260101T000000Z-2.tar"
head -c 20480 "${archive}" >"${backups}/acme-host-1-20260101T000000Z-1.tar"

echo '# A healthy cluster'
start_api
rm "${WORK}/tools/etcdctl" && ln -s /bin/false "${WORK}/tools/etcdctl"
expect_status 0 'three members with a leader' --json
ln -sf "${ETCD_TOOLS}/etcdctl" "${WORK}/tools/"
stop_api
expect_text 'Quorum is intact. There is nothing to recover.'
expect_text "ERROR    ${backups}/bad.db is damaged"
expect_text 'ERROR    etcdctl 3.6 is not installed'
expect_no_text secret
expect_valid_evidence
expect_json '[.snapshots[] | [.kind, .checksum]] | sort' '[["archive","good"],["broken",null],["saved","bad"],["saved","good"]]'
expect_json '[.swarm.state, .services, .recoveries[].state]' '["manager",{"control-plane_host-1":"1/1"},"restored"]'
jq -r 'paths | map(strings // "[]") | join(".") | sub("host-[0-9]"; "H")' "${stdout}" >"${WORK}/fields"
missing=$(grep -vxFf "${WORK}/fields" test/monitoring/released-fields.txt)
check "has every released field ${missing}" test -z "${missing}"
ln -sf /bin/false "${WORK}/tools/etcdutl"
expect_status 0 'without etcdutl, a snapshot is unverified rather than damaged'
expect_text "UNKNOWN  could not verify that backup ${backups}/good.db is intact: could not read the version of etcdutl"
ln -sf "${ETCD_TOOLS}/etcdutl" "${WORK}/tools/"
rm -r -- "${backups}"/{bad.db,*.tar} "${DATA}/plan-recovery/acme-host-1-1"

expect_status 0 'nothing is wrong'
expect_no_text UNKNOWN

echo '# This machine has no free port'
ports=$(</proc/sys/net/ipv4/ip_local_port_range)
echo '61000 61000' >/proc/sys/net/ipv4/ip_local_port_range && echo 61000 >/proc/sys/net/ipv4/ip_local_reserved_ports
expect_status 75 'the servers are not taken for unreachable' --json
expect_text 'Cannot assign requested address'
expect_no_text 'is unreachable'
expect_valid_evidence
echo "${ports}" >/proc/sys/net/ipv4/ip_local_port_range && echo >/proc/sys/net/ipv4/ip_local_reserved_ports

echo '# A client host'
variant=client expect_status 0 'a client host that is off' --limit 10
expect_text 'ERROR    client host host-4 (192.168.104.4) is unreachable'
ip address add 192.168.104.4/24 dev lan
variant=client expect_status 0 'a client host whose Control Plane is down' --json
expect_text 'ERROR    client host host-4 (192.168.104.4) is up, but its Control Plane is not listening'
expect_text 'docker service ps --no-trunc control-plane_host-4'
expect_valid_evidence
python3 -m http.server --bind 192.168.104.4 --directory "${WORK}/api" 3000 >/dev/null 2>&1 &
API_PID="$!"
wait_for_url http://192.168.104.4:3000/v1/hosts >/dev/null
variant=client expect_status 0 'a healthy client host'
expect_text 'OK       client host host-4 (192.168.104.4) has a running Control Plane'
stop_api
ip address del 192.168.104.4/24 dev lan

echo '# Checks that crash'
cp -r -- "${WORK}"/{default,crashing}
# shellcheck disable=SC2016  # for the script
sed -i -E 's/^(check_swarm|collect_tools|collect_blocked_promotions)\(\) \{/& : "${MISSING["host-1"]:-}";/' "${WORK}/crashing/triage.sh"
bash "${WORK}/crashing/triage.sh" --host host-1 --limit 30 >"${WORK}/report" 2>&1
expect_equal 3 "$(grep -cE '^UNKNOWN +the (swarm|tools|holds) check crashed' "${WORK}/report")" 'each crash is reported'
expect_equal '' "$(grep -E 'timed out|within' "${WORK}/report")" 'none is called a timeout'

echo '# Trouble that is no loss of quorum'
ctl put plan-recovery/holds/db1:n1 held >/dev/null
install -D /dev/null "${DATA}/plan-recovery/holds/db2:n2"
install -D /dev/stdin "${DATA}/plan-recovery/closed/db3" <<<n3
expect_status 0 'the file of a hold that another host has ended' --json
expect_json .holds '["db1:n1"]'
install -D /dev/null "${DATA}/plan-recovery/stopped/db2-n2-a"
touch "${WORK}/swarm/leaderless"
variant=wrong-ports expect_status 0 'holds, wrong ports and a Swarm without a leader' --json
expect_json .holds '["db1:n1","db2:n2"]'
expect_text 'ERROR    database node db3:n3 is closed to clients'
expect_text 'ERROR    a recovery keeps database node db1:n1 read-only'
expect_text 'the etcd peer port of host-2 is 2380, but 2381 in the inventory'
expect_text 'the etcd client port of host-3 is 2379, but 2378 in the inventory'
expect_text 'docker swarm init --force-new-cluster --advertise-addr 192.168.104.1'
expect_no_text 'phase 1 forces'
expect_valid_evidence
rm -r -- "${DATA}"/plan-recovery/{holds,closed,stopped}
rm -- "${WORK}/swarm/leaderless"
set_swarm active false 192.168.104.2:2377
expect_status 0 'a worker whose managers are gone'
expect_text 'docker swarm leave --force on every host'
set_swarm active true

# A FUSE mount that nobody serves blocks like an NFS mount whose server is off.
exec {share}<>/dev/fuse
mount -i -t fuse -o "fd=${share},rootmode=40000,user_id=0,group_id=0" share "${backups}"
echo 3 >"${WORK}/swarm/delay"
bash "${WORK}/default/triage.sh" --host host-1 >"${stdout}" 2>"${stderr}"
expect_text "UNKNOWN  the file system of ${backups} does not respond"
expect_text 'OK       Docker and the Swarm are working'
rm -- "${WORK}/swarm/delay"
expect_watch_status 3 'watch.sh does not hang on the share either'
expect_text 'snapshots does not respond'
exec {share}>&-
umount --lazy "${backups}"

printf '%s\n' "time $(date +%s)" "file ${archive}" 'complete yes' \
  | tee "${DATA}/plan-recovery/backup" >"${DATA}/plan-recovery/off-host-copy"
expect_watch_status 1 'watch.sh misses only a rehearsal'
expect_text 'WARNING: no rehearsal found; 3 of 3 voters healthy; an etcd certificate expires in 399 days;'
expect_text 'quota_used=0%'
cluster_labels=$(get_cluster_labels)
check "watch.sh exports its cluster: ${cluster_labels}" grep -qE '^"[0-9a-f]+",voters="(host-.,?){3}"$' <<<"${cluster_labels}"
TIMEFORMAT='%U %S'
{ time for _ in {1..5}; do bash "${WORK}/default/before/watch.sh" >/dev/null; done; } 2>&1 \
  | awk '{ printf "# watch.sh takes %.0f ms of processor time\n", ($1 + $2) * 200 }'

installed_jq=$(realpath "$(type -P jq)")
ln -sf /bin/false "${WORK}/tools/jq"
variant=bundled-jq expect_status 0 "the bundled jq replaces the host's"
ln -sf "${installed_jq}" "${WORK}/tools/jq"
echo | tee -a "${WORK}"/bundled-jq/tools/*/jq >/dev/null
variant=bundled-jq expect_status 69 'but not if it was modified'

archived_revision="${revision}"
revision=$(get_revision)

echo '# Losing quorum'
kill_members 3
wait_for_leader 1 2
expect_status 0 'two of three members'
expect_text 'Quorum is intact. If a recovery is in progress'
expect_watch_status 1 'watch.sh warns'
expect_text 'WARNING: 2 of 3 voters healthy, one more failure'
check 'and exports the same cluster as before' test "$(get_cluster_labels)" = "${cluster_labels}"

kill_members 2
wait_for_no_leader
touch "${WORK}/swarm/leaderless"
find "${DATA}" | sort >"${WORK}/files"
expect_status 3 'one of three members' --json
cp -- "${stdout}" "${WORK}/evidence-host-1.json"
expect_text 'Quorum lost: 1 of 3 voting members can run, 2 required.'
expect_text 'phase 1 forces a new Swarm cluster'
expect_json '[.verdict.state, .data.state, .data.revision, .hosts[].etcd]' \
  "[\"lost\",\"running\",${revision},\"no-leader\",\"closed\",\"closed\"]"
check 'no file was created' diff "${WORK}/files" <(find "${DATA}" | sort)
expect_watch_status 2 'watch.sh is critical'
expect_text 'CRITICAL: etcd has no leader: run triage.sh;'
check 'and exports no cluster' test -z "$(get_cluster_labels)"
variant=two-servers expect_status 75 'a voter that the inventory lacks may be alive'
expect_text 'voting members missing from the inventory: host-3'
variant=systemd expect_status 3 'systemd' --json
expect_json '[.controlPlane, .swarm]' '[{"unit":"running"},null]'
expect_text 'the start guard is not installed'
expect_valid_evidence

echo '# Swarms in which phase 1 cannot force a new cluster'
expect_no_revival() {
  expect_status 3 "$1"
  expect_text "$1"
  expect_no_text forces
}
set_swarm inactive false && expect_no_revival 'not in a Swarm'
set_swarm active false && expect_no_revival 'is a Swarm worker'
set_swarm locked false && expect_no_revival 'the Swarm is locked'
set_swarm pending false && expect_no_revival 'still connecting'
set_swarm error false && expect_no_revival 'in state error'
set_swarm '' false && expect_no_revival 'Docker does not respond'
set_swarm active true
install -D /dev/stdin "${WORK}/swarm/certificates/swarm-node.key" <<<ENCRYPTED
expect_no_revival 'is autolocked'
issue_certificate "${WORK}/swarm/certificates/swarm-node" node 0 && sleep 1
expect_status 3 'an expired certificate on a running manager'
expect_text 'certificate has expired. Do not restart Docker'
expect_no_text 'swarm leave'
set_swarm error false && expect_no_revival 'certificate has expired'
set_swarm active true
rm -r -- "${WORK}/swarm/certificates"

echo '# A restarted member, and a stopped one'
kill_members 1
start_member 1
retry responds_with 1:2380/members host-1
expect_status 3 'a member that restarted without a leader' --json --limit 8
expect_json '[.hosts["host-1"].etcd, .data.revision]' "[\"no-leader\",${revision}]"
expect_watch_status 2 'watch.sh sees it too'

kill_members 1
echo "$$" >"${WORK}/swarm/pid"
expect_status 75 'the container is running, but nothing listens'
expect_text 'does not respond on the ports in the inventory'
rm -- "${WORK}/swarm/pid"
touch "${WORK}/swarm/hangs"
expect_status 3 'a stopped member, while Docker hangs' --limit 6
expect_text 'NOTE     the local etcd member is stopped'
expect_text 'UNKNOWN  timed out verifying that Docker'
check 'no probe is left running' test -z "$(pgrep -f '^sleep 60')"
rm -- "${WORK}/swarm/hangs"
expect_status 3 '--deep reads the revision from a copy' --deep --json
expect_json '[.data.state, .data.revision, (.data.clusterId | type)]' "[\"copy\",${revision},\"string\"]"
check 'nothing is left in memory' test -z "$(ls -A /dev/shm)"
expect_status 64 '--deep never writes to the data directory' --deep "${DATA}/plan-recovery"
set_container /data PGEDGE_HTTP__PORT=3001
expect_status 75 'a service on another port'
expect_text 'port 3001, not 3000'
set_container /data PGEDGE_HTTP__PORT=3000 PGEDGE_ETCD_SERVER__PEER_PORT=2480
expect_status 75 'etcd on another port'
expect_text 'serves its etcd peers on port 2480, not 2380'
set_container /data PGEDGE_HTTP__PORT=3000

echo '# A new machine with a backup'
mv -- "${DATA}" /data/away
ip address del 192.168.104.3/24 dev lan && ip address del 192.168.104.2/24 dev lan
expect_status 3 'every server is gone' --json --from "${archive}" --limit 10
expect_text "bash recover.sh --from '${archive}'"
cp -- "${stdout}" "${WORK}/new-machine.json"
ip address add 192.168.104.2/24 dev lan && ip address add 192.168.104.3/24 dev lan
age-keygen -o "${WORK}/key" 2>/dev/null
age --encrypt --identity "${WORK}/key" -o "${archive}.age" "${archive}"
expect_status 3 'an encrypted archive without its key' --json --from "${archive}.age"
expect_json '.snapshots[] | [.kind, .checksum, .revision]' '["encrypted",null,null]'
expect_status 3 'and with it' --json --from "${archive}.age" --identity "${WORK}/key"
expect_json '.snapshots[] | [.checksum, .revision]' "[\"good\",${archived_revision}]"
mv -- /data/away "${DATA}"

echo '# Comparing evidence'
expect_status 0 'a backup is the best source' --compare "${WORK}/new-machine.json"
expect_text "run: bash recover.sh --from '${archive}'"
jq '.time |= (fromdate + 60 | todate) | .host = "host-2" | .data.revision = 99 | .hosts["host-2"] = .hosts["host-1"]
  | .hosts["host-1"] = {mode: "server", etcd: "closed"}' "${WORK}/evidence-host-1.json" >"${WORK}/evidence-host-2.json"
expect_status 0 'the highest revision wins' --compare "${WORK}"/evidence-*.json --without host-3
expect_text 'Recover on host-2: it has the highest revision'
expect_text 'Next: on host-2, in its copy of this bundle'
echo '{' >"${WORK}/evidence-bad.json"
expect_status 78 'an unreadable file prevents a recommendation' --compare "${WORK}"/evidence-*.json --json
expect_json '[.host, (.ranking | length), (.problems[0] | contains("not valid JSON"))]' '[null,2,true]'
expect_status 78 'so does a missing one' --compare "${WORK}/missing.json"

echo '# Usage'
expect_status 64 'an unknown option' --apply
expect_status 64 'a file without --compare' evidence.json
expect_status 64 '--compare without files' --compare
expect_status 64 'a limit that is not a number' --limit soon
expect_status 64 'a backup that does not exist' --from missing.tar
expect_status 0 'help' --help

echo '# A learner does not vote'
for number in 1 2 3; do start_member "${number}"; done
wait_for_leader 1 2 3
retry ctl member remove "$(ctl member list | sed -n 's/^\([0-9a-f]*\),.*host-3,.*/\1/p')"
kill_members 3
rm -r -- "$(get_data_dir 3)/etcd"
retry ctl member add host-3 --learner --peer-urls https://192.168.104.3:2380
start_member 3 --initial-cluster-state existing
wait_for_leader 1 2 3
kill -STOP "${MEMBER_PIDS[2]}"
wait_for_no_leader
expect_status 75 'a stalled voter is not known to be leaderless' --limit 5
expect_text 'UNKNOWN  host-2'
kill -CONT "${MEMBER_PIDS[2]}"
wait_for_leader 1 2 3
expect_status 0 'two voters and a learner' --json
expect_json '.verdict | [.servers, .quorum]' '[2,2]'
expect_watch_status 1 'watch.sh counts two voters'
expect_text '2 of 2 voters healthy'
kill_members 2
wait_for_no_leader
expect_status 3 'one voter and a learner'
expect_text 'Quorum lost: 1 of 2 voting members'

chmod 755 "${WORK}" && chmod 700 "${DATA}"
run_as=(setpriv --reuid 65534 --regid 65534 --clear-groups)
expect_status 75 'without root' --json
expect_text 'Run triage.sh as root.'
expect_json .data.state unread
run_as=()

echo '# Split brain'
rm -r -- "$(get_data_dir 2)/etcd"
start_member 2 --initial-cluster host-2=https://192.168.104.2:2380
kill_members 1 && start_member 1 --force-new-cluster
kill_members 3
wait_for_leader 1 2
expect_status 78 'two clusters with a leader'
expect_text 'Split brain'
check 'after --force-new-cluster, watch.sh exports the same cluster ID with other voters' \
  test "$(get_cluster_labels)" = "${cluster_labels%%,*},voters=\"host-1\""
kill_members 2
expect_status 75 'a single voter, as during a recovery'
expect_text 'recovery may be in progress'

print_summary triage
