#!/usr/bin/env bats
# Limits are elapsed seconds, large data gets the time that it needs, and signals stop a script.
load ../scripts/case

@test "a wait counts the time that its probes take" {
  local before after
  world_before "${start}"
  fault 'curl *192.168.104.1:3000/v1/hosts' hang
  IFS=. read -r before _ <"${WORLD}/uptime"
  run_function "${start}" 'wait_for 20 "the API" "restart it" serving probe_api "${API_URL}"'
  assert_refuses 75 'timed out after 20 s'
  IFS=. read -r after _ <"${WORLD}/uptime"
  assert [ "$((after - before))" -ge 20 ]
  assert [ "$((after - before))" -le 26 ]
}

# bats test_tags=exhaustive
@test "saving, verifying and restoring a snapshot may each take 25 minutes" {
  build_world "${three}"
  fault 'etcd?tl *snapshot *' slow 1500
  applied "${prepare}" "${fenced[@]}"
  applied "${restore}"
}

@test "the temporary etcd may take minutes to open a large database" {
  world_before "${rewrite}"
  uninstall du
  install /dev/stdin "${WORLD}/bin/du" <<<$'#!/bin/sh\necho 8192' # MiB
  fault 'etcdctl *get plan-recovery' hang '' 15
  applied "${rewrite}"
}

# stops_on_signal SIGNAL STATUS PATTERN: sent to the process group during a call that blocks, as a terminal does, the
# signal ends the script and the call.
stops_on_signal() {
  local signal="$1" expected="$2" pattern="$3"
  build_world "${three}"
  fault "${pattern}" run ': >/tmp/blocked; sleep 25; : >"${WORLD}/tmp/outlived"' 1
  # Only the blocked call needs the real timeout(1), which has a process group of its own.
  fault "$4" run ': >"${WORLD}/real-time"' 1
  run on_machine host-1 -c 'set -m
    env --default-signal bash "$0" --apply --fenced host-2,host-3 &
    until [[ -e /tmp/blocked || ! -d "/proc/$!" ]]; do "$2" 0.1; done
    kill "-$1" -- "-$!"
    wait "$!"
    status="$?"
    flock /data/pgedge/control-plane cat /dev/null
    exit "${status}"' "${GENERATED}/${prepare}" "${signal}" "${WORLD_SUITE}/tools/sleep"
  assert_refuses "${expected}" 'Interrupted. To continue, run this script again'
  assert [ ! -e "${WORLD}/tmp/outlived" ]
  assert_not_ran 'docker service'
  assert_sound
}

@test "Ctrl-C stops a script during a Docker command" { stops_on_signal INT 130 'docker swarm init*' 'mv *snapshot.db'; }
@test "SIGTERM stops a script and its temporary etcd" { stops_on_signal TERM 143 'etcdctl *get *' 'cp -a * etcd *'; }

@test "a waiting line puts the result of a query into words, and shows any other state as it is" {
  build_world "${three}"
  # shellcheck disable=SC2016  # for the script
  run_function "${prepare}" 'for state in false silent "a] \$(b) *"; do poll_until 7 it true echo "${state}" || true; done'
  assert_line --regexp 'Waiting for it .*: not yet$'
  assert_line --regexp 'Waiting for it .*: no answer$'
  assert_line --regexp 'Waiting for it .*: a\] \$\(b\) \*$'
}

# bats test_tags=exhaustive
@test "a timeout names the option that lets a slow etcd start, and recover.sh passes that on" {
  world_before "${rewrite}"
  fault 'etcdctl *get plan-recovery' slow 70
  recover host-1 --yes "${fenced[@]}"
  assert_refuses 75 'timed out after 60 s'
  assert_fix 'again with --wait-factor 4'
  recovered host-1 'Log in to host-2' "${fenced[@]}" --wait-factor 4
}

# bats test_tags=exhaustive
@test "--wait-factor stretches waits, requests and programs, and a second timeout advises a larger one" {
  world_before "${start}"
  fault 'curl *192.168.104.1:3000/v1/hosts' hang
  fails 75 'timed out after 720 s' "${start}" --wait-factor 4
  assert_fix '--wait-factor 16'
  clear_faults
  fault 'curl *192.168.104.1:3000/v1/hosts' slow 40
  fault 'docker service update *' slow 100
  applied "${start}" --wait-factor 16
}

# bats test_tags=exhaustive
@test "a program that runs out of time gets the same advice" {
  build_world "${three}"
  fault 'etcdutl snapshot restore *' slow 5000
  fails 1 'command failed with status 124' "${prepare}" "${fenced[@]}"
  assert_fix '--wait-factor 4'
  applied "${prepare}" "${fenced[@]}" --wait-factor 4
}

@test "--wait-factor takes a positive whole number" {
  build_world "${three}"
  refused_with 64 'invalid value for --wait-factor' "${prepare}" --wait-factor 0
  refused_with 64 'invalid value for --wait-factor' "${prepare}" --wait-factor 1.5
}

# bats test_tags=exhaustive
@test "bundles that differ only in a deadline continue each other's recovery, on every host" {
  compile_variant patient "${three}" '.recovery.deadlines.etcd = 600'
  world_before "${rewrite}"
  bundle=patient recovered host-1 'Log in to host-2' "${fenced[@]}"
  bundle=patient recovered host-2 'Log in to host-3'
  recovered host-3 'Log in to host-1'
  bundle=patient recovered host-1 'The recovery is finished'
  assert [ -d "$(run_dir host-1)" ] # there is only one
}

# bats test_tags=exhaustive
@test "a bundle that differs in more than a deadline does not" {
  compile_variant other "${three}" '.recovery.tokenWindow = 30'
  world_before "${rewrite}"
  bundle=other recover host-1 --yes "${fenced[@]}"
  assert_refuses 78 'belongs to an unfinished recovery'
}
