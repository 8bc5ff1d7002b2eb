#!/usr/bin/env bats
# Phases 2 and 3: restore the snapshot next to the original data, and verify that it has one voting member.
load case

@test "the restored data has a higher revision than any watcher has seen, and the original is kept" {
  world_after "${restore}"
  assert_equal "$(get_revision "$(here etcd/member/snap/db)")" 1000004321
  assert_equal "$(get_revision "$(run_dir host-1)/before/etcd/member/snap/db")" 4321
  assert [ -f "$(run_dir host-1)/before/certificates/ca.crt" ]
  assert [ -f "$(run_dir host-1)/before/generated.config.json" ]
}

@test "the cluster token is random, so two restores never share a cluster ID" {
  build_world "${three}"
  fault 'openssl rand*' answer 0123456789ab
  applied "${prepare}" "${fenced[@]}"
  applied "${restore}"
  assert_ran 'etcdutl snapshot restore .*--initial-cluster-token [^ ]*0123456789ab'
}

@test "the restored data has the original's owner and mode" {
  build_world "${three}"
  chown -R 1234:1235 "$(here etcd)" || skip 'no other users here'
  chmod 0750 "$(here etcd)"
  applied "${prepare}" "${fenced[@]}"
  applied "${restore}"
  applied "${rewrite}"
  assert_equal "$(stat -c '%u:%g %a' "$(here etcd)")" '1234:1235 750'
  assert_equal "$(stat -c '%u:%g' "$(here etcd/member/snap/db)")" '1234:1235'
}

@test "a failed rename leaves the data in place, and the next run continues" {
  world_before "${restore}"
  save_data_tree host-1
  fault 'mv -T -- etcd *' fail '1 mv: cannot move: Invalid cross-device link' 1
  fails 1 'Invalid cross-device link' "${restore}"
  assert_same_data_tree host-1
  applied "${restore}"
}

# bats test_tags=exhaustive
@test "phase 3 lets databases log in again, while no old member can connect" {
  world_before "${restore}"
  applied "${prepare}" "${fenced[@]}" # the Swarm now has a leader, so containers may have kept running
  applied "${restore}"
  clear_journal
  applied "${rewrite}"
  assert_output --partial 'to log in again'
  assert_ran 'etcd .*--auth-token jwt.*--listen-client-urls https://0.0.0.0:2379 .*--listen-peer-urls https://127.0.0.1:'
  assert_ran 'etcd .*--force-new-cluster'
}

@test "restored data with a second voter fails phase 3, and phase 4 does not start it" {
  world_before "${rewrite}"
  add_member "$(basename "${WORLD}"/state/members/c*)" 2
  fails 78 'the voting members are host-1 host-2' "${rewrite}"
  refused 78 'host-1/3-rewrite.sh has not finished' "${start}"
}

@test "phase 3 reports etcd's error if its port is taken" {
  world_before "${rewrite}"
  fault 'etcd --data-dir*' fail '1 {"level":"fatal","msg":"discovery failed","error":"bind: address already in use"}' 1
  fails 78 'address already in use' "${rewrite}"
  applied "${rewrite}"
}

@test "a check.sh that was copied only in part does not pass for one that has found nothing" {
  local count
  world_before "${restore}"
  cp -a -- "${GENERATED}/${three}" "${GENERATED}/truncated"
  for count in -1 0; do
    head -n "${count}" -- "${GENERATED}/${three}/check.sh" >"${GENERATED}/truncated/check.sh"
    refused_with 69 'check.sh is missing or incomplete' truncated/host-1/2-restore.sh
    refused_with 69 'check.sh is missing or incomplete' truncated/host-1/1-prepare.sh "${fenced[@]}"
  done
}
