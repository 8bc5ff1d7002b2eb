#!/usr/bin/env bats
# recover.sh with the real scripts. recover-prompts.bats covers its questions and options.
load case

# bats test_tags=exhaustive, hosts
@test "recover.sh recovers three servers with four commands, and a fifth changes nothing" {
  build_world "${three}"
  record_changes
  recovered host-1 'Next: host-2/6-reattach.sh. Log in to host-2 (192.168.104.2) and run: bash recover.sh' "${fenced[@]}"
  assert [ "$(grep -vc 'Waiting for' <<<"${output}")" -le 42 ] # with the table of nodes
  refute_output --partial 'Done. Next'
  assert_line --partial 'Done: restored quorum'
  assert_line --partial 'Databases: not verified'
  recovered host-2 'Log in to host-3 (192.168.104.3)'
  recovered host-3 'Next: host-1/8-verify.sh. Log in to host-1'
  recovered host-1 'The recovery is finished'
  assert_line --partial 'Cluster: the API is up; 3 of 3 servers are voting members'
  assert_line --regexp 'Databases: (none|.* ok)$'
  assert_voters host-1 host-2 host-3
  assert_usual_changes
  clear_journal
  recovered host-1 'The recovery is finished'
  assert_equal "$(changes)" ''
}

@test "a phase that was copied only in part does not count as done, even without SHA256SUMS" {
  build_world "${three}"
  cp -a -- "${GENERATED}/${three}" "${GENERATED}/partial"
  rm -- "${GENERATED}/partial/SHA256SUMS"
  sed -i '$d' "${GENERATED}/partial/host-1/1-prepare.sh"
  run on_machine host-1 "${GENERATED}/partial/recover.sh" --yes "${fenced[@]}"
  assert_refuses 78 'host-1/1-prepare.sh is missing or incomplete'
}

@test "recover.sh does not wait for an API without quorum before phase 1" {
  build_world "${three}"
  recover host-1 --status "${fenced[@]}"
  assert_output --partial 'Next: host-1/1-prepare.sh'
  assert_not_ran 'curl .* 15 .*/v1/hosts'
}

# bats test_tags=exhaustive
@test "recover.sh continues after it was killed" {
  world_before "${restore}"
  killed_at 'mv -T -- etcd *' "${restore}"
  recovered host-1 'Next: host-2/6-reattach.sh' "${fenced[@]}"
}

@test "recover.sh finishes an interrupted phase 4 instead of starting a second recovery" {
  world_before "${start}"
  killed_at 'docker service update*' "${start}"
  set_control_plane host-2 stuck
  recovered host-1 'Next: host-3/6-reattach.sh' "${fenced[@]}" # the node on host-2 is running
  assert [ ! -e "$(run_dir host-1 2)" ]
}

# bats test_tags=exhaustive
@test "the recovery is not finished while a planned join is outstanding" {
  world_before guide-rejoin/host-2/6-join.sh
  switch_on host-4
  recovered host-1 'Next: host-2/6-join.sh'
  recovered host-1 'Next: host-3/6-join.sh' --retire host-2
  assert_output --partial 'bash recover.sh --retire host-3'
  recovered host-1 'The recovery is finished' --retire host-3
}

@test "recover.sh --json names the next script, and changes nothing" {
  build_world "${three}"
  fingerprint >"${WORLD}/tmp/before"
  recover host-1 --json "${fenced[@]}"
  assert_ended 3
  assert_output --partial '"script": "host-1/1-prepare.sh"'
  assert_unchanged "${WORLD}/tmp/before"
}

# bats test_tags=exhaustive
@test "after --replace, the recovery is finished only when the operator says that no replacement will come" {
  world_after "${start}"
  recover host-1 --status --replace host-2,host-3
  assert_ended 3
  assert_line --index -1 --partial 'here on host-1, run: bash recover.sh --replace host-2,host-3'
  recovered host-1 'Log in to host-2' --replace host-2,host-3
  assert_output --partial '1 of 3 servers is a voting member; the cluster cannot survive another server failure'
  assert_equal "$(ls "${WORLD}/state/record")" host-1
  run --separate-stderr on_machine host-1 "${GENERATED}/${bundle}/recover.sh" --json
  assert_equal "$(jq -c '[.state, .left[]]' <<<"${output}")" \
    '["elsewhere","host-2 has not been replaced","host-3 has not been replaced"]'
  recovered host-1 'The recovery is finished' --retire host-2,host-3
  recovered host-1 'The recovery is finished'
}

# bats test_tags=exhaustive
@test "a host that returns does not send the operator to one that is gone" {
  build_world "${three}"
  recovered host-1 'Log in to host-2' "${fenced[@]}" --replace host-3
  refute_output --partial '--also'
  recovered host-2 'Log in to host-1 (192.168.104.1) and run: bash recover.sh --replace host-3' --also host-3
  recovered host-1 'Log in to host-3 (its new machine)' --replace host-3
  refute_output --partial '--also'
  recovered host-2 'Log in to host-3 (its new machine)' --also host-3
  replace_machine host-3
  recovered host-3 'Log in to host-1' --swarm-token-file /root/manager-token
  recovered host-2 'Log in to' --also host-3
  refute_output --partial 'remove-host-3'
}

# bats test_tags=exhaustive
@test "recover.sh leads through both replacements, and gives them their nodes in one update" {
  world_after "${start}"
  recovered host-1 'Log in to host-2' --replace host-2,host-3
  replace_machine host-2
  replace_machine host-3
  recovered host-3 'Log in to host-2' --swarm-token-file /root/manager-token
  recovered host-2 'Log in to host-1' --swarm-token-file /root/manager-token
  refute_output --partial '--writes-paused'
  fault 'curl */v1/openapi.json' answer '{}' 2
  recover host-1 --yes
  assert_refuses 3 'add --writes-paused'
  assert_output --partial '3 of 3 servers are voting members'
  recovered host-1 'The recovery is finished'
  assert_output --partial 'Add host-2, host-3 to database app'
  assert_output --partial 'Opening app:n2, app:n3'
  assert_equal "$(jq '.instances | length' "${WORLD}/state/database/app.json")" 3
}

# bats test_tags=exhaustive
@test "--replace replaces a host of a cluster that has kept its quorum, and a later loss can still be recovered" {
  WORLD_INTACT=yes build_world before-the-incident
  recover host-1 --yes --replace host-3
  assert_refuses 78 'host-3 is running'
  replace_machine host-3
  recovered host-3 'run: bash recover.sh --replace host-3'
  recovered host-1 'Log in to host-3' --replace host-3
  refute_output --partial '1-prepare'
  recovered host-3 'Log in to host-1' --recovery-host host-1 --swarm-token-file /root/manager-token
  recovered host-1 'The recovery is finished' --writes-paused
  refused 78 'quorum is not lost' before-the-incident/host-1/1-prepare.sh
  lose_hosts host-2 host-3
  recovered host-1 'Log in to host-2' "${fenced[@]}"
  assert has_step host-1 started 2
}

# bats test_tags=exhaustive
@test "--reattach gives a server new etcd data, and keeps its database node" {
  WORLD_INTACT=yes build_world before-the-incident
  stop_container host-3
  type_on host-1 "${bundle}/recover.sh --reattach host-3" no
  assert_line --regexp 'Cannot be undone: .* Its database nodes are kept'
  recovered host-1 'Log in to host-3' --reattach host-3
  assert_output --partial 'Done: removed host-3 from etcd'
  recovered host-3 'Log in to host-1'
  recovered host-1 'The recovery is finished'
  assert_equal "$(jq '.instances | length' "${WORLD}/state/database/app.json")" 3
  assert [ -e "$(run_dir host-3)/before/etcd" ]
}

# bats test_tags=exhaustive
@test "recover.sh leads a new server machine through remove and join" {
  world_after "${reattach}"
  replace_machine host-3
  rmdir -- "$(data_path host-3)"
  recovered host-3 'run: bash recover.sh --replace host-3'
  assert_output --partial 'If its disk is only unmounted'
  recover host-1 --yes --replace host-3
  assert_ended 0
  recovered host-3 'Log in to host-1' --swarm-token-file /root/manager-token
  recovered host-1 'The recovery is finished' --writes-paused
  assert_voters host-1 host-2 host-3
  assert_output --partial "or the deploy will stop them: host-3 to node.id==$(get_state host/host-3/node)"
  refute grep -rq plan-recovery "${WORLD}/state/service"
}

# bats test_tags=exhaustive
@test "recover.sh leads a new client machine through remove, clear and join" {
  world_after guide-rejoin/host-3/6-join.sh
  replace_machine host-4
  recovered host-4 'run: bash recover.sh --replace host-4'
  recover host-1 --yes --replace host-4 --writes-paused
  assert_ended 0
  recovered host-4 'run: bash recover.sh --join host-4' --swarm-token-file /root/worker-token
  recovered host-1 'The recovery is finished' --join host-4 --writes-paused
  assert_equal "$(get_state host/host-4/cp)" serving
}

# bats test_tags=exhaustive
@test "recover.sh starts on the survivor, and follows that recovery on the other hosts" {
  build_world before-the-incident host-2
  recovered host-2 'Log in to host-1' --fenced host-1,host-3
  recovered host-1 'Log in to host-3'
  assert_output --partial 'Using the scripts in host-2/'
  recovered host-3 'Log in to host-2'
  recovered host-2 'The recovery is finished'
  assert_voters host-1 host-2 host-3
  already_done before-the-incident/host-2/1-prepare.sh
}

# bats test_tags=exhaustive
@test "a machine that cannot log in is told which server recovered" {
  build_world before-the-incident host-2
  recovered host-2 'Log in to host-1' --fenced host-1,host-3
  recovered host-1 'Log in to host-3'
  replace_machine host-3
  recover host-3 --status
  assert_output --partial 'could not tell which host leads the recovery'
  recover host-2 --yes --replace host-3
  assert_output --partial 'and run: bash recover.sh --recovery-host host-2'
  recovered host-3 'Log in to host-2' --recovery-host host-2 --swarm-token-file /root/manager-token
  recovered host-2 'The recovery is finished' --writes-paused
}

# bats test_tags=exhaustive
@test "a late removal does not send the operator back to hosts that have joined" {
  world_after guide-rejoin/host-3/6-join.sh
  replace_machine host-4
  recover host-1 --yes --replace host-4 --writes-paused
  assert_ended 0
  refute_output --partial 'Log in to host-2'
}

@test "recover.sh refuses a healthy cluster, an unknown host and a missing script" {
  WORLD_INTACT=yes build_world before-the-incident host-2
  recover host-2 --yes
  assert_refuses 78 'quorum is not lost'
  recover host-2 --yes --recovery-host host-9
  assert_refuses 64 'host-9 is not a server'
  cp -- "${GENERATED}/${bundle}/recover.sh" "${WORLD}/tmp/"
  run on_machine host-2 "${WORLD}/tmp/recover.sh" --yes --recovery-host host-2
  assert_refuses 78 'host-2/1-prepare.sh is missing'
  assert_equal "$(changes)" ''
}

# bats test_tags=exhaustive
@test "recover.sh sends a client host to a server first" {
  compile_variant undecided guide-rejoin 'del(.recovery, .hosts[].state)'
  build_world undecided
  bundle='undecided'
  recover host-4 --yes
  assert_refuses 75 'host-4 is a client host'
}

# bats test_tags=exhaustive
@test "a host that is rejoining is led back to its recovery while the recovery host stalls" {
  world_before before-the-incident/host-2/6-reattach.sh
  killed_at 'mv * generated.config.json' before-the-incident/host-2/6-reattach.sh
  bundle='before-the-incident'
  set_state host/host-1/mute yes
  recover host-2 --yes
  assert_refuses 75 'Using the scripts in host-1/'
  assert_fix 'on host-1, run bash recover.sh'
  set_state host/host-1/mute no
  recovered host-2 'Log in to host-3' --recovery-host host-1
}

# bats test_tags=exhaustive
@test "a recovery host that stalls after the others have rejoined is told to wait" {
  world_before "${verify}"
  set_state host/host-1/mute yes
  refused 75 'host-2 is serving the restored cluster, but host-1 is not' "${prepare}"
  set_state host/host-1/mute no
  recovered host-1 'The recovery is finished'
}

# bats test_tags=exhaustive
@test "a pre-incident bundle that names its recovery host leads there from every host" {
  compile_variant pinned before-the-incident '.recovery.host = "host-2"'
  build_world pinned host-2
  bundle='pinned'
  recover host-2 --yes --recovery-host host-1
  assert_refuses 64 'this bundle can recover only on host-2'
  recovered host-2 'Log in to host-1' --fenced host-1,host-3
  recovered host-1 'Log in to host-3'
  replace_machine host-3
  recovered host-3 'Log in to host-2'
}
