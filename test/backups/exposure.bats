#!/usr/bin/env bats
# The rehearsal's table: what the loss of which hosts would cost.
load case

# add_database ID NODES [SPEC]: NODES has the hosts of each node, as in "1,2 3". SPEC is jq for more of the spec.
add_database() {
  local id="$1" nodes="$2" spec="${3:-null}"
  ctl put "/databases/${id}" '{}' >/dev/null
  edit_json "${WORK}/api/v1/databases" ".databases += [{id: \"${id}\"}]"
  jq -n --arg id "${id}" --arg nodes "${nodes}" --arg work "${WORK}" '
    [$nodes / " " | to_entries[] | {name: "n\(.key + 1)", host_ids: (.value / "," | map("host-" + .))}] as $nodes
    | {$id, spec: ({$nodes} + '"${spec}"'),
       instances: [$nodes[] | .name as $node | .host_ids[] | {id: "\($id)-\($node)", host_id: ., node_name: $node}]}' \
    >"${WORK}/api/v1/databases.${id}"
  echo '{"tasks": []}' >"${WORK}/api/v1/databases.${id}.tasks"
}

assert_row() { assert_line --regexp "^[0-9:]+  $1 +$2 +$3 +$4\$"; }

assert_metric() { assert_line "plan_$1{cluster=\"acme\",host=\"host-1\",$2} $3"; }

@test "the table names the smallest losses and the newest backups, and watch.sh exports it" {
  local s3='{backup_config: {repositories: [{type: "s3"}]}}'
  local posix='{backup_config: {repositories: [{type: "posix", base_path: "/repo/a"}]},
    orchestrator_opts: {swarm: {extra_volumes: [{host_path: "\($work)/DIR", destination_path: "/repo"}]}}}'
  wrap curl 'if [[ "$*" == */members ]]; then echo "[$(printf "{\"name\":\"host-%s\"}," 1 2){\"name\":\"host-3\"}]"; else real "$@"; fi'
  wrap findmnt 'if [[ "$*" == */remote ]]; then echo nfs4 nas.example.com:/backups; else real "$@"; fi'
  echo '{"databases": []}' >"${WORK}/api/v1/databases"
  add_database spread '1 2 3' "${s3}"
  add_database replicas '1,2 3,1' "${posix/DIR/remote}"
  add_database mixed '4 1,2,3' "${posix/DIR/site}"
  add_database remote '2 3' "${s3}"
  add_database hidden '2 3' "${posix/DIR/site}"
  add_database minio '2' "${s3/\"s3\"/\"s3\", s3_endpoint: \"https://192.168.104.2:9000\"}"
  echo "[{\"status\": {\"code\": 0}, \"backup\": [{\"timestamp\": {\"stop\": $(date -d '3 hours ago' +%s)}}]}]" \
    >"${WORK}/swarm/spread-n1"
  echo '[{"status": {"code": 2}, "backup": []}]' >"${WORK}/swarm/replicas-n1"
  jq -n --arg time "$(date -d '10 days ago' -Is)" '{tasks: [{type: "node_backup", instance_id: "replicas-n1-a",
    status: "completed", completed_at: $time}]}' | tee "${WORK}/api/v1/databases.replicas.tasks" >"${WORK}/api/v1/databases.remote.tasks"

  rehearse
  assert_row etcd 'any 2 of host-1, host-2, host-3' 'host-1, host-2, host-3' NONE
  assert_row Swarm host-1 host-1 NONE
  assert_row spread 'host-1, host-2, host-3' 'host-1, host-2, host-3' 'yes, 3 h old'
  assert_row replicas 'any 2 of host-1, host-2, host-3' 'host-1, host-2, host-3' 'yes, no backup yet'
  assert_row mixed 'host-4 and any 2 of host-1, host-2, host-3' 'host-1, host-2, host-3, host-4' NONE
  assert_row remote 'host-2, host-3' 'host-2, host-3' 'yes, 10 days old'
  assert_row hidden 'host-2, host-3' 'host-2, host-3' 'unknown, no backup yet'
  assert_row minio host-2 host-2 NONE

  rm "${WORK}/tools/curl"
  run bash "${WORK}/local/before/watch.sh" --metrics
  assert_metric losses_to_lose_quorum 'quorum="etcd"' 2
  assert_metric database_losses_to_read_only 'database="mixed"' 3
  assert_metric database_losses_to_last_copy 'database="mixed"' 4
  assert_metric database_off_host_repository 'database="minio"' 0
  refute_line --regexp 'off_host_repository.*hidden'
  assert_equal "$(grep -c '^# TYPE plan_database_losses_to_last_copy' <<<"${output}")" 1
  expect 1 'database minio has only one copy of its data and no off-host repository' before/watch.sh
  assert_output --regexp 'no backup of database replicas .*no backup of database remote '
  refute_output --partial 'database spread'
}

# bats test_tags=exhaustive
@test "the smallest losses are those that trying every set of hosts finds" {
  local layouts="${BATS_TEST_TMPDIR}/layouts" program=templates/functions/19-backup/assess-losses.jq voters down
  # Every database of one or two nodes on five hosts, with up to three instances a node.
  jq -cn 'def subsets: if length == 0 then [] else (.[1:] | subsets) as $rest | $rest, [.[0]] + $rest end;
    def node: ["a", "b", "c", "d", "e"] | subsets | select(length | IN(1, 2, 3));
    {kind: "database", nodes: ([node] | .[] as $first | [$first], (.[] | select(. >= $first) | [$first, .]))}' >"${layouts}"
  for cluster in 'abc:' 'abc:a' 'abcd:' 'abcde:b'; do
    voters=$(jq -R '. / ""' <<<"${cluster%:*}") down=$(jq -R '. / ""' <<<"${cluster#*:}")
    run jq -sc --argjson voters "${voters}" --argjson down "${down}" '
      def subsets: if length == 0 then [] else (.[1:] | subsets) as $rest | $rest, [.[0]] + $rest end;
      def is_writable($lost): (($voters - $lost | length) * 2 > ($voters | length)) as $has_quorum
        | any(.nodes[]; . - $lost != [] and (length == 1 or $has_quorum));
      [["a", "b", "c", "d", "e"] - $down | subsets] as $losses
      | [length, (.[] | select(.readOnly.count != ([$losses[] as $loss | select(is_writable($loss + $down) | not)
          | $loss | length] | min)))]' \
      < <(jq -c --argjson down "${down}" --argjson voters "${voters}" -L templates/functions/01-base -f "${program}" "${layouts}")
    assert_output '[350]'
  done
}

@test "the rehearsal does not vouch for a database whose schema it could not read" {
  echo '{"databases": []}' >"${WORK}/api/v1/databases"
  add_database shop '1 2 3'
  rehearse 0 'it is not certain that a lost node of shop could be rebuilt'
  refute_output --partial 'This cluster could be recovered'
}

# bats test_tags=exhaustive
@test "a database that could not be rebuilt is a warning, which watch.sh exports" {
  echo '{"databases": []}' >"${WORK}/api/v1/databases"
  add_database shop '1 2 3' '{database_name: "my-shop"}'
  rehearse 0 'a lost node of shop could NOT be rebuilt'
  refute_output --partial 'This cluster could be recovered'
  run bash "${WORK}/local/before/watch.sh" --metrics
  assert_metric database_rebuild_obstacles 'database="shop"' 1
  expect 1 'a lost node of database shop could not be rebuilt' before/watch.sh
}
