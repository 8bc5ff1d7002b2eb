#!/usr/bin/env bash
# The test itself, which run.sh starts inside the namespaces: builds a cluster, loses quorum, and recovers host-1.
# shellcheck disable=SC2312  # a masked failure shows up as an unexpected value
set -uo pipefail
export LC_ALL=C
readonly debian_11="$1"
readonly DATA="${WORK}/hosts/host 1" bundle="${WORK}/bundle"
readonly prepare="${bundle}/host-1/1-prepare.sh" restore="${bundle}/host-1/2-restore.sh"
readonly rewrite="${bundle}/host-1/3-rewrite.sh" start="${bundle}/host-1/4-start.sh"
readonly undo="${bundle}/rollback.sh" rehearse="${bundle}/before/rehearse.sh"
readonly -a fenced=(--fenced 'host-2,host-3')
# An operator's environment, which must have no effect.
launcher=(env HTTPS_PROXY=http://127.0.0.1:9 DOCKER_HOST=tcp://127.0.0.1:9 TMPDIR=/nowhere POSIXLY_CORRECT=1
  ETCDCTL_COMMAND_TIMEOUT=60s ETCDCTL_DIAL_TIMEOUT=20s)
ETCD_FLAGS=(--snapshot-count 20 --heartbeat-interval 300 --election-timeout 3000)
source test/host/tap.bash
source test/host/host.bash

create_machine() {
  local stacked='.swarm.stackFile = "\($work)/stack.yaml"'
  # The machine cannot bind the public address.
  compile_bundle bundle "${stacked}"' | .hosts[0].addresses += ["203.0.113.1"]'
  compile_bundle outdated "${stacked}"' | .hosts[2].id = "host-9"'
  mkdir "${WORK}/hosts"
  mount -t tmpfs tmpfs "${WORK}/hosts"
  mount -t tmpfs tmpfs /dev/shm
  create_fakes
  create_data_dir
  set_services control-plane_host-{1,2,3}
  set_container /data
  touch "${WORK}/swarm/leaderless"
  install -D -m 644 /dev/stdin "${DATA}/instances/db1/base" <<<'Postgres data'
  echo 'services: {}' >"${WORK}/stack.yaml"
}

# The Control Plane's keys are below the etcd_key_root `tenant`.
create_cluster() {
  local key
  start_three_members
  {
    enable_authentication
    ctl put /tenant/root_ca "{\"join_token\":\"PGEDGE-$(get_ca_fingerprint)-0123\"}"
    for key in hosts/host-{1,2,3} databases/db1; do ctl put "/tenant/${key}" '{}'; done
    for key in {1..30}; do ctl put "/known/${key}" "value ${key}"; done
  } >"${WORK}/output" 2>&1
}

# expect_exit STATUS DESCRIPTION SCRIPT ARGUMENT... runs the script through the command in `launcher`.
expect_exit() {
  local expected="$1" description="$2"
  "${launcher[@]}" bash -- "${@:3}" >"${WORK}/output" 2>&1 </dev/null
  expect_equal "${expected}" "$?" "${description}"
}

list_file_checksums() (cd "${DATA}" && find . -path ./plan-recovery -prune -o -type f -print0 | sort -z | xargs -0 sha256sum)

get_rehearsal_result() { sed -n 's/^result //p' "${DATA}/plan-recovery/rehearsal"; }

# kill_after SECONDS SCRIPT ARGUMENT... kills the script and everything that it has started, as a power cut would.
kill_after() {
  timeout --foreground --signal=KILL "$1" unshare --pid --fork --kill-child --mount-proc bash -- "${@:2}" --apply \
    >"${WORK}/output" 2>&1 </dev/null
}

# Starts the restored member with its restored certificates, and expects the known keys and that many of the late ones.
expect_restored_data() {
  local late_keys="$1" CERTIFICATES="${DATA}/certificates"
  # The Control Plane passes this too; the membership in the log takes precedence.
  start_member 1 --initial-cluster host-1=http://192.168.104.1:2380
  retry ctl endpoint health
  expect_equal "${known_keys}" "$(ctl get --prefix /known/)" 'the early writes are restored'
  expect_equal "${late_keys}" "$(ctl get --prefix /late/ --keys-only | grep -c late)" "${late_keys} late writes are restored"
  expect_equal 1 "$(ctl member list | wc -l)" 'there is one member'
}

test_healthy_cluster() {
  expect_exit 78 'phase 1 refuses a healthy cluster' "${prepare}" --apply "${fenced[@]}"
  expect_text 'quorum is not lost'
  kill -STOP "${MEMBER_PIDS[2]}" "${MEMBER_PIDS[3]}"
  sleep 7
  expect_exit 75 'phase 1 is inconclusive while two members are stalled' "${prepare}" --apply "${fenced[@]}"
  kill -CONT "${MEMBER_PIDS[2]}" "${MEMBER_PIDS[3]}"
  retry ctl endpoint health --cluster
  expect_equal 1 "$(jq '.[0].Spec.Mode.Replicated.Replicas' "${WORK}/swarm/services.json")" 'nothing was stopped'
  check 'nothing was written' test ! -e "${DATA}/plan-recovery"
}

# This machine has the addresses of all three members, so the scripts that serve any host need --host.
test_rehearsal() {
  local key
  start_api
  rm -- "${WORK}/swarm/leaderless"
  expect_exit 0 'a backup is saved' "${bundle}/before/backup.sh" --host host-1 --apply
  for key in 1 2 3; do ctl put "/known/${key}" "value ${key}" >/dev/null; done
  expect_exit 0 'a rehearsal passes next to the running cluster' "${rehearse}" --host host-1 --apply
  expect_text ' 3 writes '
  expect_equal passed "$(get_rehearsal_result)" 'its result is recorded'
  bash "${rehearse}" --host host-1 --apply >"${WORK}/output" 2>&1 &
  until [[ -d "${DATA}/plan-recovery/rehearsing" ]] || ! kill -0 "$!"; do sleep 0.05; done
  kill "$!"
  wait "$!"
  expect_equal failed "$(get_rehearsal_result)" 'an interrupted rehearsal is recorded as failed'
  stop_api
  touch "${WORK}/swarm/leaderless"
}

# host-1 fails first and misses one write. As after a power cut, its database is older than its newest raft snapshot.
lose_quorum() {
  local key
  cp -- "${DATA}/etcd/member/snap/db" "${WORK}/old.db"
  for key in {1..40}; do ctl put "/late/${key}" x >/dev/null; done
  ctl put /last "$(printf 'last%.0s' {1..500})" >/dev/null
  kill_members 1
  MEMBER=2 retry ctl put /missed x
  sleep 2 # etcd commits its database in batches
  kill_members 2 3
  cp -- "${WORK}/old.db" "${DATA}/etcd/member/snap/db"
}

test_recovery() {
  local original
  original=$(list_file_checksums)
  expect_exit 3 'the dry run of phase 1 passes' "${prepare}"
  expect_text '--fenced host-2,host-3'
  expect_exit 78 'phase 1 refuses without fencing' "${prepare}" --apply
  expect_exit 78 'an outdated bundle finds an unknown server in the stored data' \
    "${WORK}/outdated/host-1/1-prepare.sh" --apply --fenced host-2,host-9
  expect_text 'host-3 is a server of this cluster'
  expect_exit 0 'phase 1' "${prepare}" --apply "${fenced[@]}"
  expect_text 'Retrying on the copied data without the Raft snapshot'
  expect_equal 'swarm init --force-new-cluster --advertise-addr 192.168.104.1' "$(<"${WORK}/swarm/init")" \
    'a new Swarm cluster is forced on the address that the machine has'
  expect_equal "${original}" "$(list_file_checksums)" 'phase 1 leaves the data untouched'
  expect_exit 0 'phase 1 again' "${prepare}" --apply "${fenced[@]}"
  expect_exit 0 'phase 2' "${restore}" --apply
  expect_exit 0 'phase 2 again' "${restore}" --apply
  expect_text 'Already done'
  expect_exit 0 'phase 3' "${rewrite}" --apply
  expect_equal '' "$(pgrep -x etcd)" 'no etcd is left running'
  expect_equal '' "$(find /dev/shm -mindepth 1)" 'nothing is left in memory'
  expect_equal '' "$(grep -l 'secret-1' "${DATA}/plan-recovery/log")" 'no secret is in the log'
  test_returning_members
  expect_restored_data 40
  kill_members 1
  expect_exit 0 'rollback' "${undo}" --host host-1 --apply
  expect_equal "${original}" "$(list_file_checksums)" 'the rollback restores every byte'
}

test_returning_members() {
  start_member 2
  retry responds_with 2:2380/members host-2
  expect_exit 78 'phase 4 reads the revision of a member that restarted without a leader' "${start}"
  expect_text 'host-2 has newer data'
  start_member 3
  MEMBER=2 retry ctl endpoint health
  expect_exit 78 'phase 4 refuses next to the old cluster' "${start}"
  kill -STOP "${MEMBER_PIDS[2]}" "${MEMBER_PIDS[3]}"
  expect_exit 75 'phase 4 is inconclusive while the old cluster is stalled' "${start}"
  kill_members 2 3
}

# From here on, scripts run with bash 5.1, coreutils 8.32, jq 1.6 and OpenSSL 1.1.
use_debian_11() {
  local path
  for path in /proc /dev "${WORK}" "${ETCD_TOOLS}"; do
    mkdir -p "${debian_11}${path}" && mount --rbind "${path}" "${debian_11}${path}"
  done
  launcher=(chroot "${debian_11}" "${launcher[@]}")
  "${launcher[@]}" openssl version >"${WORK}/output" 2>&1
  expect_text 'OpenSSL 1.1.1'
}

# The disk has written half of the last log record, and nothing of the newest raft snapshot.
test_power_cuts() {
  local wal offset seconds
  wal=$(find "${DATA}/etcd/member/wal" -name '*.wal' | sort | tail -n 1)
  offset=$(grep -abo last "${wal}" | tail -n 1 | cut -d : -f 1)
  dd if=/dev/zero of="${wal}" bs=512 count=1 seek="$((offset / 512))" conv=notrunc status=none
  truncate -s 0 -- "$(find "${DATA}/etcd/member/snap" -name '*.snap' | sort | tail -n 1)"
  for seconds in 1 2 3 4 5 7; do kill_after "${seconds}" "${prepare}" "${fenced[@]}"; done
  expect_exit 0 'phase 1 finishes after 6 power cuts' "${prepare}" --apply "${fenced[@]}"
  for seconds in 0.2 0.4 0.6 0.8 1; do kill_after "${seconds}" "${restore}"; done
  expect_exit 0 'phase 2 finishes after 5 power cuts' "${restore}" --apply
  for seconds in 1 2 4; do kill_after "${seconds}" "${rewrite}"; done
  expect_exit 0 'phase 3 finishes after 3 power cuts' "${rewrite}" --apply
  expect_restored_data 40
  expect_equal '' "$(ctl get /last)" 'the torn record is dropped'
  kill_members 1
}

test_damaged_data() {
  local wal
  expect_exit 0 'rollback' "${undo}" --host host-1 --apply
  wal=$(find "${DATA}/etcd/member/wal" -name '*.wal' | sort | head -n 1)
  dd of="${wal}" bs=1 seek=40 conv=notrunc status=none <<<'damage'
  expect_exit 78 'phase 1 refuses a damaged log' "${prepare}" --apply "${fenced[@]}"
  expect_text 'Backup: revision '
}

test_empty_disk() {
  cp -- "${DATA}"/plan-recovery/snapshots/*.tar "${WORK}/backup.tar"
  rm -r -- "${DATA:?}"
  expect_exit 0 'phase 1 from an archive alone' "${prepare}" --apply "${fenced[@]}" --from "${WORK}/backup.tar"
  expect_exit 0 'phase 2' "${restore}" --apply
  expect_exit 0 'phase 3' "${rewrite}" --apply
  expect_restored_data 0
}

create_machine
create_cluster
known_keys=$(ctl get --prefix /known/)
check 'the cluster has its keys' test -n "${known_keys}"
test_healthy_cluster
test_rehearsal
lose_quorum
test_recovery
use_debian_11
test_power_cuts
test_damaged_data
test_empty_disk
print_summary etcd
