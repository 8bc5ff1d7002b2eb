#!/usr/bin/env bats
# Phase 8: restarts the servers, verifies the cluster, and closes the recovery.
load case

@test "the verify script restarts every server, and leaves services and nodes as they were before the recovery" {
  local settings
  build_world "${three}"
  settings=$(get_swarm_settings)
  world_after "${verify}"
  assert_equal "$(get_swarm_settings)" "${settings}"
  assert_order '--force .*_host-2' '--force .*_host-3' '--force .*_host-1'
  assert_file_contains "$(here plan-recovery/log)" '3 of 3 servers are voting members; the cluster tolerates the loss of 1'
}

# bats test_tags=exhaustive
@test "a service gets its own restart delay and etcd mode back, even if it was gated twice" {
  local settings
  world_before "${start}"
  set_state service/control-plane_host-2/delay 7s
  echo PGEDGE_ETCD_MODE=server >>"${WORLD}/state/service/control-plane_host-2/env"
  settings=$(get_swarm_settings | grep ^service)
  killed_at 'docker service update *control-plane_host-3' "${start}"
  applied "${start}"
  applied "${undo}" --drop-writes-since-restore
  assert_equal "$(get_swarm_settings)" "${settings}"
}

@test "a server whose Docker has given up on the Swarm is not restarted" {
  world_before "${verify}"
  set_state node/nd1xhost2/status down
  fails 75 'the Swarm node of host-2 is down' "${verify}"
  assert_fix 'on host-2: systemctl restart docker'
  assert_not_ran 'docker service update'
}

# bats test_tags=exhaustive
@test "with two voters, neither is restarted, and both survive the deletion of the old data" {
  world_with_two_voters
  applied "${verify}"
  assert_output --partial 'No server is restarted'
  assert_not_ran 'docker service update .*--force'
  rm -r -- "$(run_dir host-1)" "$(run_dir host-2)"
  reboot_host host-2
  assert_equal "$(get_state host/host-2/cp)" serving
}

@test "no server is restarted while another voter is down" {
  world_before "${verify}"
  switch_off host-3
  refused 75 'etcd on host-3 is not healthy' "${verify}"
}

@test "a voter that fails between two restarts stops the next one" {
  world_before "${verify}"
  fault 'mv *restarted.host-2' run 'switched_off host-2' 1
  fails 75 'etcd on host-2 is not healthy' "${verify}"
  assert_not_ran 'docker service update .*_host-[13]'
}

@test "a voter that fails after the last restart fails the verification" {
  world_before "${verify}"
  fault 'mv *restarted.host-1' run 'switched_off host-2' 1
  fails 75 'etcd on host-2 is not healthy' "${verify}"
}

# bats test_tags=exhaustive
@test "running the verify script again verifies the servers again" {
  world_after "${verify}"
  already_done "${verify}"
  switch_off host-3
  refused 75 'etcd on host-3 is not healthy' "${verify}"
}

# bats test_tags=exhaustive
@test "running the verify script again verifies the client hosts again" {
  world_after guide-rejoin/host-1/8-verify.sh
  switch_off host-4
  refused 75 'host-4 is unreachable' guide-rejoin/host-1/8-verify.sh
}

@test "an API error never passes the verification" {
  local error='{"name":"server_error","message":"context deadline exceeded"}'
  world_after "${verify}"
  fault 'curl */v1/databases' answer "${error}"
  refused 75 'the list of databases' "${verify}"
  clear_faults
  fault 'curl */v1/hosts' answer "${error}"
  refused 75 'could not read the hosts' "${verify}"
}

# bats test_tags=exhaustive
@test "a failed database fails the verification, even if one with a similar name had failed before" {
  world_before "${verify}"
  echo app-old >"$(run_dir host-1)/failed-before"
  in_world edit_database app '.state = "failed"'
  fails 75 'these databases are not healthy: app' "${verify}"
  refute has_step host-1 verify
}

@test "a database that is not healthy after a failed update is reported with the update's error" {
  world_after "${verify}"
  in_world edit_database app '.state = "failed"'
  fault 'curl */v1/databases/app/tasks' answer \
    '{"tasks":[{"task_id":"1","type":"update","status":"failed","error":"no access to /backups"},{"task_id":"2","type":"node_backup","status":"failed","error":"no stanza"}]}'
  refused 75 'these databases are not healthy: app' "${verify}"
  assert_line --partial 'The last update of database app has failed: no access to /backups'
  assert_line --regexp 'send the spec again with POST [^ ]+/v1/databases/app$'
  clear_faults
  fault 'curl */v1/databases/app/tasks' answer '{"tasks":[{"task_id":"1","type":"delete","status":"failed","error":"busy"}]}'
  refused 75 'these databases are not healthy: app' "${verify}"
  refute_output --partial 'send the spec again'
}

# bats test_tags=exhaustive
@test "a rerun verifies the databases again" {
  world_after "${verify}"
  in_world edit_database app '.state = "failed"'
  refused 75 'these databases are not healthy: app' "${verify}"
}

# bats test_tags=exhaustive
@test "a subscription that breaks after verification is still listed for repair once it runs again" {
  world_after "${verify}"
  set_state host/host-2/no-slots yes
  allowed "${verify}"
  fails 75 'these databases are not healthy: app' "${verify}"
  fails 75 'these databases are not healthy: app' "${verify}"
  set_state host/host-2/no-slots no
  allowed "${verify}" --apply
  assert_output --partial 'needs a comparison, because a saved warning says that rows may be missing'
  clear_journal
  allowed "${verify}" --apply
  assert_equal "$(changes)" ''
  assert_line --regexp 'app +REPAIR .* n1 may be missing rows of n2'
  assert_line --index -1 --partial 'app still needs your decision'
}

# bats test_tags=exhaustive
@test "an instance that cannot be queried is not verified, until the operator skips its database" {
  world_after "${verify}"
  set_state host/host-2/mute-postgres yes
  refused 75 'these databases could not be verified: app' "${verify}"
  assert_fix 'add --skip-verification app'
  recovered host-1 'The recovery is finished' --skip-verification app
  assert_line --regexp 'app +NOT VERIFIED'
}

# bats test_tags=exhaustive
@test "an instance whose name does not resolve is broken, and the printed command mends it" {
  local remedy
  world_after "${verify}"
  set_state host/host-2/unresolved yes
  refused 75 'these databases are not healthy: app' "${verify}"
  refute_output --partial '--skip-verification'
  remedy=$(sed -n 's/.*its name does not resolve.*: run "\(.*\)"$/\1/p' <<<"${output}")
  on_machine host-1 -c "export DOCKER_HOST=unix:///run/docker.sock DOCKER_CONFIG=/nonexistent; ${remedy}"
  recovered host-1 'The recovery is finished'
}

# bats test_tags=exhaustive
@test "a database that cannot be verified does not keep new servers from joining" {
  build_world "${three}"
  fault '*psql *etcd_hosts*' fail '2 psql: error: connection timed out'
  recover host-1 --yes "${fenced[@]}" --replace host-2,host-3
  assert_refuses 75 'these databases could not be verified: app'
  assert_regex "${lines[-1]}" 'Log in to host-2'
  recover host-1 --status
  assert_regex "${lines[-1]}" 'Log in to host-2'
  replace_machine host-2
  recovered host-2 'Log in to host-3' --swarm-token-file /root/manager-token
}

@test "the verify script refuses while a removed host serves, or may serve, the old cluster" {
  world_with_two_voters
  set_control_plane host-3 intact
  refused 78 'split brain: the old cluster is running on host-3' "${verify}"
  set_state host/host-3/mute yes
  refused 75 'could not tell whether the old cluster is running on host-3' "${verify}"
}

# bats test_tags=exhaustive
@test "a server that was added under a new name does not keep the recovery open" {
  world_after "${verify}"
  add_member "$(get_state current)" 4
  fault 'curl */health' answer '{"health":"true"}'
  already_done "${verify}"
}

# bats test_tags=exhaustive
@test "restart all-at-once: an interruption leaves every service scaled to 1, and the next run finishes" {
  local script='guide-rejoin/host-1/8-verify.sh'
  world_before "${script}"
  killed_at 'docker service update *--force *host-2*' "${script}"
  assert_equal "$(sort -u "${WORLD}"/state/service/*/scale)" 1
  applied "${script}"
}

# bats test_tags=exhaustive
@test "restart all-at-once: a removed host is neither started nor waited for" {
  world_after guide-rejoin/host-2/6-join.sh
  apply_script host-1/7-start-clients.sh
  clear_journal
  applied guide-rejoin/host-1/8-verify.sh
  assert_not_ran 'docker service update .*host-3'
  already_done guide-rejoin/host-1/8-verify.sh
}

drop_first_node() {
  in_world edit_database app '(.spec.nodes, .instances) |= .[1:]'
  in_world deploy_instances app
}

@test "on systemd, a database without an instance on the recovery host is verified on a host that has one" {
  local here='systemd/host-1/8-verify.sh' there='systemd/databases/verify-databases.sh@host-2'
  world_before "${here}"
  drop_first_node
  refused 78 'has not reached its verification' "${there}" --database app
  recover host-1 --yes
  assert_failure 75
  assert_regex "${lines[-1]}" 'Log in to host-2 .* run: bash recover.sh$'
  recovered host-2 'Log in to host-1'
  assert_line --regexp 'app +ok '
  recovered host-1 'The recovery is finished'
  assert_line --regexp 'app +ok +3/3'
  assert_line --partial 'Database app was verified on host-2'

  in_world edit_database app '.updated_at = "2031-01-01T00:00:00Z"'
  recover host-1 --yes
  assert_failure 75
  assert_regex "${lines[-1]}" 'Log in to host-2'
}

# bats test_tags=exhaustive
@test "on systemd, rows are compared only on a host of the database, and its verification can be skipped" {
  local here='systemd/host-1/8-verify.sh' there='systemd/databases/verify-databases.sh@host-2'
  world_before "${here}"
  drop_first_node
  fails 75 'on host-2, run bash recover.sh' "${here}"
  refused 64 'no database was named' "${there}"
  recovered host-2 'Log in to host-1' --compare app
  assert_line --partial 'databases/repair.sh'
  fails 75 'these databases could not be verified: app' "${here}" --compare app
  assert_line --partial 'run bash recover.sh --compare app on host-2'
  drop_first_node
  refused 78 'host-2 has no instance of database app' "${there}" --database app
  applied "${here}" --skip-verification app
}

@test "removing a server that has not rejoined is suggested only while it is off" {
  world_after "${start}"
  refused 78 'host-2 has not rejoined' "${verify}"
  assert_fix 'recover.sh --replace host-2'
  switch_on host-2
  set_state node/nd1xhost2/status ready
  refused 78 'host-2 has not rejoined' "${verify}"
  refute_output --partial 'recover.sh --replace'
}

@test "a server whose etcd is running is not offered for removal, whatever the Swarm says" {
  world_after "${start}"
  set_control_plane host-2 stuck
  set_state node/nd1xhost2/status down
  refused 78 'host-2 has not rejoined' "${verify}"
  refute_output --partial 'recover.sh --replace'
}
