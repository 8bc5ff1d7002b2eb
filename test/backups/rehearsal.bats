#!/usr/bin/env bats
# A rehearsal passes only if the cluster could be recovered from the archive.
load case

fails() {
  echo 'result passed' >"${DATA}/plan-recovery/rehearsal"
  echo 'Result:   PASSED' >"${DATA}/plan-recovery/rehearsal-report.txt"
  rehearse "$@"
  assert_equal "$(get_etcd_value rehearsal result)" failed
  assert_equal "$(get_etcd_value rehearsal-report.txt Result: | xargs)" FAILED
  assert [ ! -e "${DATA}/plan-recovery/rehearsing/copy" ]
}

# Sets output to one section of the report.
read_report() { run sed -n "/^$1\$/,/^\$/p" "${DATA}/plan-recovery/rehearsal-report.txt"; }

@test "it takes a backup if there is none, reports the loss, and leaves only its records" {
  expect 3 'there is no archive yet' before/rehearse.sh
  assert [ ! -e "${DATA}/plan-recovery" ]
  rehearse 0 ' 0 writes'
  ctl put /one more
  set_clock '10 hours'
  mkdir -p "${DATA}/plan-recovery/rehearsing/copy/left-by-a-killed-run"
  rehearse 0 ' 1 writes from the last 10 h'
  assert_output --partial 'a new machine needs: control-plane:v0.10.0, docker 28.2.2, etcd 3.6.'
  assert_output --partial 'WARNING: a new machine also needs the image control-plane:v0.10.0'
  assert_equal "$(cd "${DATA}/plan-recovery" && echo *) $(kept)" \
    'backup exposure images log obstacles rehearsal rehearsal-report.txt snapshots 1'
  assert_equal "$(get_etcd_value rehearsal result) $(get_etcd_value rehearsal revision)" 'passed 4'
}

@test "the report says what became of the encrypted off-host copy and its key, and has no secrets" {
  BUNDLE=stacked
  back_up
  rehearse
  read_report Checked
  assert_output --partial "remote/acme/ (encrypted with age) was read back"
  refute_output --partial 'private key'
  read_report 'Not checked'
  assert_output --partial 'no key was given'

  expect 0 'could be recovered today' before/rehearse.sh --apply --identity "${WORK}/key"
  read_report Checked
  assert_output --partial 'private key decrypts'
  refute grep -E 'no key was given|secret-1|AGE-SECRET-KEY|PGEDGE-|BEGIN ' "${DATA}/plan-recovery/rehearsal-report.txt"

  wrap rsync 'echo "rrsync error: reading from write-only server is not allowed" >&2; exit 12'
  rehearse 0 'is not verified'
  read_report 'Not checked'
  assert_output --partial 'the target does not let this host read it'
  read_report Checked
  refute_output --partial 'off-host'

  rm "${WORK}/tools/rsync" "${WORK}"/remote/acme/*
  fails 78 'has no copy that can be read back'
  assert_regex "$(get_etcd_value rehearsal-report.txt Reason:)" 'has no copy that can be read back'
  read_report Checked
  refute_output --regexp 'off-host|was restored'
}

@test "a rehearsal that is killed leaves no passing report" {
  rehearse
  wrap etcdutl '[[ "$2" != restore ]] || { kill -KILL "$(<'"${WORK@Q}"'/site/pid)"; exit 1; }; real "$@"'
  run bash -c 'echo "$$" >"$1" && exec bash "$2" --apply &>/dev/null </dev/null 3>&-' _ "${WORK}/site/pid" \
    "${WORK}/local/before/rehearse.sh"
  assert_failure 137
  assert_equal "$(get_etcd_value rehearsal-report.txt Result: | xargs)" UNFINISHED
}

# bats test_tags=exhaustive
@test "it uses the archive's certificates, not the host's" {
  cp "${DATA}"/certificates/etcd-{user,server}.key
  back_up
  cp "${WORK}/certificates/etcd-server.key" "${DATA}/certificates/"
  fails 78 'etcd-server.key does not match'
}

@test "a backup that is old, from the future, behind the API or damaged fails" {
  back_up
  set_clock '3 days'
  fails 78 'is out of date'
  set_clock '3 days ago'
  fails 78 'is dated in the future'
  rm "${WORK}/tools/date"
  edit_json "${WORK}/api/v1/databases" '.databases += [{id: "db"}]'
  fails 78 'does not contain /databases/db'
  corrupt "$(newest)" 'known value'
  fails 78 'the snapshot checksum does not match'
}

# bats test_tags=exhaustive
@test "a backup from when an unknown server was a voting member fails" {
  wrap etcdctl 'real "$@" | sed "/, started, host-1,/ { p; s/host-1/host-9/; }"'
  back_up
  fails 78 'lists the unknown server host-9'
}

# bats test_tags=exhaustive
@test "whatever would stop phase 1 fails it" {
  back_up
  # Each fault is found earlier than the one before, so none has to be repaired.
  wrap etcd '[[ "$1" != --version ]] || real "$@"'
  fails 78 'etcd does not start on the restored data'
  assert [ -e "${DATA}/plan-recovery/rehearsing/etcd.log" ]
  rm "${WORK}/api/v1/databases"
  fails 75 'could not read the list of databases'
  echo ENCRYPTED >"${WORK}/swarm/certificates/swarm-node.key"
  fails 78 autolocked
  wrap curl 'real "$@" | sed s/host-1/host-9/'
  fails 78 'host-9 is a server of this cluster'
  edit_json "${WORK}/swarm/container.json" '.[0].Config.Env = ["PGEDGE_HTTP__PORT=3001"]'
  fails 78 'port 3001'
  ln -sf "${WORK}/certificates/ca.crt" "${DATA}/certificates/"
  fails 78 'symlink or mount point'
  wrap etcdutl 'echo "etcdutl version: 3.7.0"'
  fails 69 'https://github.com/etcd-io/etcd/releases'
}

# bats test_tags=exhaustive
@test "a stack file that has another image or other variables than the running container is pointed out, without their values" {
  edit_json "${WORK}/swarm/container.json" '.[0].Config.Env = ["PGEDGE_HOST_ID=host-1", "PGEDGE_MQTT__PASSWORD=secret-1"]
    | .[0].Config.Image = "control-plane:v0.10.1@sha256:45"'
  rehearse 0 'WARNING: these variables differ between the stack file and the backed-up Control Plane: PGEDGE_MQTT__PASSWORD'
  assert_output --partial 'has the image control-plane:v0.10.0, but the Control Plane was running control-plane:v0.10.1'
}

# bats test_tags=exhaustive
@test "tools that lack options are named, instead of the backup being called damaged" {
  back_up
  wrap tar 'echo "tar (busybox) 1.35.0"'
  fails 69 'GNU tar is required, found: tar (busybox)'
  wrap find 'echo "find: unrecognized option" >&2; exit 1'
  fails 69 'install coreutils'
  wrap jq 'echo jq-1.5-1-a5b5cbe'
  rehearse 69 'jq 1.6 or later is required, found: 1.5'
}

# bats test_tags=exhaustive
@test "it finds the hosts and databases below etcd_key_root" {
  for key in hosts/host-1 databases/db1; do
    ctl del "/${key}"
    ctl put "/site/${key}" '{}'
  done
  rehearse
}

# bats test_tags=exhaustive
@test "a new Swarm gets the ports, the address pool and the settings that the backup has recorded" {
  local options='--advertise-addr 192.168.104.1 --listen-addr 0.0.0.0:12377 --data-path-port 14789'
  options+=' --default-addr-pool 172.20.0.0/16 --default-addr-pool 172.22.0.0/16 --default-addr-pool-mask-length 26'
  options+=' --task-history-limit 0 --dispatcher-heartbeat 20000ms'
  jq -n '{Swarm: {NodeAddr: "10.9.9.9", RemoteManagers: [{NodeID: "node1", Addr: "10.9.9.9:12377"}], Cluster: {
    DataPathPort: 14789, DefaultAddrPool: ["172.20.0.0/16", "172.22.0.0/16"], SubnetSize: 26, Spec: {
      Orchestration: {TaskHistoryRetentionLimit: 0}, Dispatcher: {HeartbeatPeriod: 20e9}, Raft: {SnapshotInterval: 10000},
      CAConfig: {NodeCertExpiry: 7776e12, ExternalCAs: [{}]}}}}}' >"${WORK}/swarm/info.json"
  rehearse 0 "A new Swarm would be created with: ${options}"$'\n'
  assert_output --partial 'set them again afterwards: external CA'
  cp "$(newest)" "${WORK}/site/backup.tar"
  stop_control_plane
  rm -r "${DATA}"
  echo '{}' >"${WORK}/swarm/info.json"
  echo inactive >"${WORK}/swarm/role"
  expect 0 'Done.' host-1/1-prepare.sh --apply --fenced host-2,host-3 --from "${WORK}/site/backup.tar"
  assert_equal "$(<"${WORK}/swarm/init")" "swarm init ${options}"
}
