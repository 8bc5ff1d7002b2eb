#!/usr/bin/env bats
# recover.sh --status, and the decisions that a recovery keeps. The simulation compares --status with every run.
load case

# assert_next HOST TEXT: --status there asks nothing, and its only next step is its last line, which has that text.
assert_next() {
  type_on "$1" "${bundle}/recover.sh --status"
  assert_line --index -1 --partial "$2"
  refute_output --regexp 'Next.*Next|ERROR|dry run|Not answering|To confirm'
}

# answer LINE... runs recover.sh on host-1 without options.
answer() {
  type_on host-1 "${bundle}/recover.sh" "$@"
}

open_five_servers() {
  compile_variant "$1" before-the-incident "$2"' | .hosts += [range(4; 6)
    | {id: "host-\(.)", addresses: ["192.168.104.\(.)"], mode: "server"}]'
  WORLD_INTACT=yes build_world "$1"
  bundle="$1"
  lose_hosts host-3 host-4 host-5
  applied "$1/host-1/1-prepare.sh" --fenced host-3,host-4,host-5
}

# bats test_tags=exhaustive
@test "--status names one step, which is recover.sh, and every host names the same" {
  build_world "${three}"
  assert_next host-1 'Next: here on host-1, run: bash recover.sh'
  assert_ended 3
  recovered host-1 'Log in to host-2' "${fenced[@]}"
  assert_next host-1 'Next: Log in to host-2'
  assert_ended 0
  assert_line --partial 'Unfinished: bringing host-2 back; bringing host-3 back; verification'
  refute_output --partial 'DATABASE'
  recover host-1 --yes
  assert_refuses 78 'Log in to host-2'
  assert_next host-2 'Next: here on host-2'
  recovered host-2 'Log in to host-3'
  assert_next host-1 'Next: Log in to host-3'
  assert_next host-2 'Next: Log in to host-3'
  recovered host-3 'Log in to host-1'
  assert_next host-2 'Next: Log in to host-1'
  assert_next host-1 'Next: here on host-1'
  assert_line --regexp 'app +ok'
  recovered host-1 'The recovery is finished'
  assert_next host-3 'The recovery is finished'
  recover host-1 --json
  assert_output --regexp '"databases": \{[[:space:]]+"app": "ok"'
}

# bats test_tags=exhaustive
@test "every host knows a confirmed fate, which removes nothing by itself" {
  build_world "${three}"
  recovered host-1 'Log in to host-3' "${fenced[@]}" --retire host-2
  assert_next host-1 'Next: Log in to host-3'
  assert_line --partial 'Unfinished: removing host-2, which must stay off (confirmed: retire); bringing host-3 back'
  recovered host-3 'Log in to host-1 (192.168.104.1) and run: bash recover.sh --retire host-2'
  clear_journal
  recover host-1 --yes
  assert_refuses 3 'here on host-1, run: bash recover.sh --yes --retire host-2'
  assert_equal "$(changes)" ''
  answer '' no
  assert_output --regexp 'host-2 .*\[retire\].*Remove host-2. Type host-2'
}

# bats test_tags=exhaustive
@test "a change of mind reaches the other hosts once it is confirmed, and ends if the host returns" {
  world_after "${start}"
  answer replace return no
  assert_next host-1 'Next: Log in to host-2'
  answer replace return yes
  assert_next host-1 'Next: Log in to host-3'
  recovered host-2 'Log in to host-3'
  run grep -r 'host-2=' "${WORLD}/state/keys"
  assert_failure
}

# bats test_tags=exhaustive
@test "the answers are the defaults of their own recovery, and of no later one" {
  WORLD_INTACT=yes build_world "${three}"
  in_world add_replica host-1 host-3
  lose_hosts host-2 host-3
  fault 'mv -T -- etcd *' fail '1 Input/output error' 1
  answer replace return host-2 host-3 no yes
  assert_ended 1
  answer '' '' host-2 host-3 '' no
  assert_output --regexp 'earlier in this recovery: host-2=replace.*\[replace\].*To confirm, type host-2.*kept running\? \[not sure\]'
  assert_line --partial 'Quorum lost: no other server has a leader, and this recovery has stopped host-1'
  recovered host-1 'Log in to host-3' "${fenced[@]}" --no-partition
  recovered host-3 'Log in to host-1'
  lose_hosts host-3
  answer '' '' host-2 host-3 no
  assert_output --regexp 'host-2 .*\[return\]'
}

# bats test_tags=exhaustive
@test "a rollback ends the answers" {
  build_world "${three}"
  fault 'mv -T -- etcd *' fail '1 Input/output error' 1
  recover host-1 --yes "${fenced[@]}" --replace host-2
  applied "${undo}"
  answer '' '' no
  assert_output --regexp 'host-2 .*\[return\]'
}

# bats test_tags=exhaustive
@test "a hold that was asked for outlasts an interruption before the member is stopped" {
  WORLD_INTACT=yes build_world "${three}"
  in_world add_replica host-1 host-2
  lose_hosts host-2 host-3
  killed_at 'docker service scale*' "${prepare}" "${fenced[@]}" --hold-promotions
  recovered host-1 'Log in to host-2' "${fenced[@]}"
  assert_output --partial 'Holding app:n1'
}

# bats test_tags=exhaustive
@test "a second survivor is sent to the host that has revived the Swarm, before and after it can read the mark" {
  open_five_servers five-on-swarm .
  assert_next host-2 'Next: Log in to host-1'
  pass_time 90
  type_on host-2 "${bundle}/recover.sh"
  assert_refuses 75 'Next: Log in to host-1'
  refute_output --regexp 'Not answering|To confirm'
}

# bats test_tags=exhaustive
@test "a second survivor on systemd, which has no mark to see, is told where a recovery may have begun" {
  open_five_servers five-on-systemd '.orchestrator = "systemd" | del(.swarm)'
  recover host-2 --status
  assert_line --partial 'the Control Plane is stopped on host-1. If a recovery has begun there'
  assert_line --index -1 --partial 'Next: on host-1, run bash recover.sh --status'
  run on_machine host-2 "${GENERATED}/${bundle}/triage.sh"
  assert_line --partial 'a recovery may have begun on host-1'
}

@test "--status finds no error in a healthy cluster, or in a refusal" {
  WORLD_INTACT=yes build_world "${three}"
  assert_next host-2 'Quorum is intact, and no recovery is in progress'
  assert_ended 78
  lose_hosts host-3
  assert_next host-1 'Quorum is intact. Start host-3'
  lose_hosts host-2
  stop_container host-1
  rm -- "$(here etcd/member/wal)"/*.wal
  assert_next host-1 'Next: restore a backup'
  assert_line --partial 'Found: etcd/ has no write-ahead log'
}

get_recorded_decisions() { cat -- "${WORLD}/state/keys/$(get_state current)/plan-recovery%incident"; }

# bats test_tags=exhaustive
@test "an option edits only the decisions about the hosts that it names, and each change is logged" {
  compile_variant four "${three}" '.hosts += [{id: "host-4", addresses: ["192.168.104.4"], mode: "server", state: "returning"}]'
  build_world four
  recovered host-1 'Log in to host-3' --fenced host-2,host-3,host-4 --retire host-2
  recover host-1 --yes --also host-2
  assert_equal "$(get_recorded_decisions)" 'open host-2=retire'
  recover host-1 --yes --also host-4
  assert_equal "$(get_recorded_decisions)" 'open host-2=retire host-4=replace'
  assert_next host-1 'Next: Log in to host-3'
  recover host-1 --yes --return host-2
  assert_equal "$(get_recorded_decisions)" 'open host-4=replace'
  assert_next host-1 'Next: Log in to host-2'
  assert_file_contains "$(here plan-recovery/log)" 'recover@host-1  run: etcdctl_timed put plan-recovery/incident open host-4=replace'
  recover host-1 --yes --return host-2 --replace host-2
  assert_refuses 64 'but so does --replace'
  assert grep -qE 'recover@host-1: .*"event":"decisions".*"user":"root"' "$(here plan-recovery/log)"
}

# bats test_tags=exhaustive
@test "--return says that it is too late for a host that has been removed" {
  build_world "${three}"
  recovered host-1 'Log in to host-3' "${fenced[@]}" --replace host-2
  recovered host-3 'Log in to host-1'
  recovered host-1 'Log in to host-2' --replace host-2
  recover host-1 --status --return host-2
  assert_output --partial 'return has no effect on host-2, because it has already been removed'
}

# bats test_tags=exhaustive
@test "a record that cannot be read sends nobody to a host that may be destroyed" {
  build_world "${three}"
  recovered host-1 'Log in to host-3' "${fenced[@]}" --replace host-2
  fault 'etcdctl *txn*' fail '1 Error: context deadline exceeded' 2
  recover host-1 --status
  assert_refuses 75 'Could not read from etcd what has been decided'
  refute_output --partial 'Log in to'
}

@test "no host calls the recovery finished while a database needs a decision" {
  local id
  world_after "${verify}"
  mkdir "$(here plan-recovery/repairs)"
  echo 'rows may be missing' >"$(here plan-recovery/repairs/app)"
  undecided app
  id=$(get_acceptance_id)
  rm "$(here plan-recovery/repairs/app)" # the warning is in etcd by now
  assert_next host-1 'app still needs your decision'
  assert_ended 3
  assert_next host-2 'Next: Log in to host-1'
  assert_line --partial 'Unfinished: your decision on app'
  recovered host-1 'The recovery is finished' --accept "${id}"
  assert_next host-2 'The recovery is finished'
}

# bats test_tags=exhaustive
@test "a Control Plane that is still starting is waited for, and no second recovery begins" {
  world_after systemd/host-1/4-start.sh
  in_world rebooted host-1
  in_world cancel_events host-1 unit-start
  in_world event 30 unit-start host-1
  set_state host/host-1/unit activating
  run on_machine host-1 "${GENERATED}/systemd/recover.sh" --yes "${fenced[@]}"
  assert_line --partial 'Waiting for the Control Plane of host-1 to start'
  assert_line --index -1 --partial 'Log in to host-2'
  refute [ -d "$(run_dir host-1 2)" ]
}

# bats test_tags=exhaustive
@test "so is that of the second voter, and the recovery host goes on if that voter comes back during phase 1's checks" {
  compile_variant plain-systemd "${three}" '.orchestrator = "systemd" | del(.swarm)'
  build_world plain-systemd
  recovered host-1 'Log in to host-2' "${fenced[@]}"
  recovered host-2 'Log in to host-3'
  in_world rebooted host-2
  in_world cancel_events host-2 unit-start
  in_world event 30 unit-start host-2
  set_state host/host-2/unit activating
  run on_machine host-2 "${GENERATED}/${bundle}/recover.sh" --yes
  assert_line --index -1 --partial 'Log in to host-3'
  switch_off host-2
  fault 'flock --timeout *' run 'switched_on host-2; tick 20' 1
  recover host-1 --yes
  assert_line --index -1 --partial 'Log in to host-3'
  refute [ -d "$(run_dir host-1 2)" ]
}

# bats test_tags=exhaustive
@test "a new server that reboots just after its join is not told that its disk is the wrong one" {
  compile_variant plain-systemd "${three}" '.orchestrator = "systemd" | del(.swarm)'
  build_world plain-systemd
  recovered host-1 'Log in to host-2' "${fenced[@]}" --replace host-3
  recovered host-2 'Log in to host-1'
  recovered host-1 'Log in to host-3' --replace host-3
  replace_machine host-3
  killed_at 'etcdctl *put plan-recovery/cleared/*' plain-systemd/host-3/6-join.sh
  in_world rebooted host-3
  in_world cancel_events host-3 unit-start
  in_world event 30 unit-start host-3
  set_state host/host-3/unit activating
  run on_machine host-3 "${GENERATED}/${bundle}/recover.sh" --yes
  assert_line --index -1 --partial 'Log in to host-1'
  refute_output --regexp 'ERROR|6-reattach'
  assert has_step host-3 join
}

# bats test_tags=exhaustive
@test "a rebooted manager that stays down in the Swarm is waited for once, and is told to restart Docker" {
  world_after three-servers-two-lost/host-2/6-reattach.sh
  set_state "node/$(get_state host/host-2/node)/status" down
  set_state host/host-2/container ''
  in_world end_control_plane host-2
  run on_machine host-2 "${GENERATED}/three-servers-two-lost/recover.sh" --yes
  assert_failure 75
  assert_output --partial 'the Swarm regards its node as down'
  assert_line --index -1 --partial 'systemctl restart docker'
}

# bats test_tags=exhaustive
@test "a client host and a new machine get an answer before the recovery, even if every server has rebooted" {
  compile_variant before-with-client before-the-incident '.hosts += [{id: "host-4", addresses: ["192.168.104.4"], mode: "client"}]'
  WORLD_INTACT=yes build_world before-with-client
  bundle='before-with-client'
  lose_hosts host-2 host-3
  assert_next host-4 'Next: run bash recover.sh on one of: host-1 host-2 host-3'
  replace_machine host-2
  assert_next host-2 'Next: on host-1, run bash recover.sh'
  reboot_host host-1
  recover host-4 --status
  refute_output --regexp 'ERROR|A recovery has begun on'
}

# bats test_tags=exhaustive
@test "a split brain comes first, names the old cluster's hosts, and ends when one of them is reattached" {
  compile_variant plain-systemd "${three}" '.orchestrator = "systemd" | del(.swarm)'
  build_world plain-systemd
  recovered host-1 'Log in to host-2' "${fenced[@]}"
  switch_on host-2
  switch_on host-3
  assert_file_contains "${WORLD}/violations" 'split brain'
  rm -- "${WORLD}/violations"
  assert_next host-1 'Next: Log in to host-2'
  assert_ended 78
  assert_output --regexp 'split brain: the old cluster is running on host-2, host-3.*Done so far'
  run on_machine host-1 "${GENERATED}/${bundle}/triage.sh"
  assert_refuses 78 'The old cluster is on host-2, host-3'
  assert_line --regexp '^ERROR +host-3 .* has a leader in the old cluster'
  run -1 grep -q split-brain "$(data_path host-1 plan-recovery/log)"
  recover host-1 --yes
  assert_file_contains "$(data_path host-1 plan-recovery/log)" 'recover@host-1:  {"event":"split-brain","hosts":"host-2 host-3"}'
  recovered host-3 'Log in to host-2'
  assert_file_contains "$(data_path host-3 plan-recovery/log)" 'reattach@host-3:  {"event":"split-brain"'
  recovered host-2 'Log in to host-1'
  recovered host-1 'The recovery is finished'
}

# bats test_tags=exhaustive
@test "a promotion that another host has finished is not announced again" {
  WORLD_INTACT=yes build_world "${three}"
  in_world add_replica host-2 host-1
  lose_hosts host-2 host-3
  recovered host-1 'Log in to host-2' "${fenced[@]}" --hold-promotions
  recovered host-2 'Log in to host-3'
  assert_output --partial 'is now the primary of app:n1'
  recovered host-3 'Log in to host-1'
  answer no
  refute_output --regexp 'has no primary|promoting a replica|Promote the most advanced'
  assert_output --partial 'Verify the cluster? Type yes'
}
