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
  WORLD_INTACT=yes build_world "$1/host-1"
  bundle="$1"
  lose_hosts host-3 host-4 host-5
  applied "$1/host-1/01-prepare-on-host-1.sh" --fenced host-3,host-4,host-5
}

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

@test "the answers are the defaults of their own recovery, and of no later one" {
  WORLD_INTACT=yes build_world "${three}"
  in_world add_replica host-1 host-3
  lose_hosts host-2 host-3
  fault 'mv -T -- etcd *' fail '1 Input/output error' 1
  answer replace return host-2 host-3 no yes
  assert_ended 1
  answer '' '' host-2 host-3 '' no
  assert_output --regexp 'Enter: host-2=replace.*\[replace\].*To confirm, type host-2.*Enter: no.*kept running\? \[no\]'
  assert_line --partial 'Quorum lost: no other server has a leader, and this recovery has stopped host-1'
  recovered host-1 'Log in to host-3' "${fenced[@]}"
  recovered host-3 'Log in to host-1'
  lose_hosts host-3
  answer '' '' host-2 host-3 '' no
  assert_output --regexp 'host-2 .*\[return\].*kept running\? \[not sure\]'
}

@test "a rollback ends the answers" {
  build_world "${three}"
  fault 'mv -T -- etcd *' fail '1 Input/output error' 1
  recover host-1 --yes "${fenced[@]}" --replace host-2
  applied "${undo}"
  answer '' '' no
  assert_output --regexp 'host-2 .*\[return\]'
}

@test "a hold that was asked for outlasts an interruption before the member is stopped" {
  WORLD_INTACT=yes build_world "${three}"
  in_world add_replica host-1 host-2
  lose_hosts host-2 host-3
  killed_at 'docker service scale*' "${prepare}" "${fenced[@]}" --hold-promotions
  recovered host-1 'Log in to host-2' "${fenced[@]}"
  assert_output --partial 'Holding app:n1'
}

@test "a second survivor is sent to the host that has revived the Swarm, before and after it can read the mark" {
  open_five_servers five-on-swarm .
  assert_next host-2 'Next: Log in to host-1'
  pass_time 90
  type_on host-2 "${bundle}/recover.sh"
  assert_refuses 75 'Next: Log in to host-1'
  refute_output --regexp 'Not answering|To confirm'
}

@test "a second survivor on systemd, which has no mark to see, is told where a recovery may have begun" {
  open_five_servers five-on-systemd '.orchestrator = "systemd" | del(.swarm)'
  recover host-2 --status
  assert_line --partial 'the Control Plane is stopped on host-1. If a recovery has begun there'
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
