#!/usr/bin/env bats
# The decisions of the start guard. test/lab/systemd runs it under systemd, against real members.
bats_load_library bats-support
bats_load_library bats-assert

own_cluster='cdf818194e3a8c32'

# shellcheck disable=SC2034  # read by get_start_guard_script
setup() {
  local HOST='host-1' DATA_DIR="${BATS_TEST_TMPDIR}/it's data" SERVERS=(host-1 host-2 host-3)
  local -A PEER_URL_OF=(['host-2']=peer-2 ['host-3']=peer-3)
  # shellcheck source=templates/functions/04-service/systemd/start-guard.sh
  source "${BATS_TEST_DIRNAME}/../../templates/functions/04-service/systemd/start-guard.sh"
  mkdir -p "${DATA_DIR}"/{etcd/member/wal,bin}
  cd "${DATA_DIR}" || return
  get_start_guard_script >guard.sh
  # The first 64 bytes of a log that etcd 3.6 wrote in own_cluster.
  base64 -d >etcd/member/wal/0.wal <<<'BAAAAAAAAIQIBBAAAAAAACAAAAAAAAAACAEQu4HH/AUaFgjN0pGL0riBz44BELKY6vGUg4b8zQEOAAAAAAAAgg=='
  cat >bin/curl <<'END'
#!/bin/bash
cat -- "${*: -1}" 2>/dev/null
END
  chmod +x bin/curl
}

# set_peer PEER CLUSTER_ID MEMBER...
set_peer() {
  mkdir "$1"
  printf 'HTTP/1.1 200 OK\r\nX-Etcd-Cluster-Id: %s\r\n\r\n' "$2" >"$1/members"
  jq -nc '[{name: $ARGS.positional[]}]' --args "${@:3}" >>"$1/members"
}

run_guard() { run env PATH="${PWD}/bin:${PATH}" bash guard.sh; }

@test "start guard: refuses after a recovery, even if another peer still has the old data" {
  set_peer peer-2 "${own_cluster}" host-1 host-2 host-3
  set_peer peer-3 1f host-3 host-10
  run_guard
  assert_failure 1
  assert_output --partial 'the cluster at peer-3 was recovered without host-1'
}

@test "start guard: allows a cold start" {
  run_guard
  assert_success
}

@test "start guard: allows a new member that a lagging peer does not list yet" {
  set_peer peer-2 "${own_cluster}" host-2 host-3
  run_guard
  assert_success
}

@test "start guard: allows the recovery host next to a member of the old cluster" {
  set_peer peer-2 1f host-1 host-2 host-3
  run_guard
  assert_success
}

@test "start guard: allows a host whose log is unreadable or has been set aside" {
  set_peer peer-2 1f host-2
  echo damaged >etcd/member/wal/0.wal
  run_guard
  assert_success
  rm -r etcd
  run_guard
  assert_success
}
