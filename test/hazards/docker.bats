#!/usr/bin/env bats
# Docker is down or busy, or its Swarm cannot be used as it is.
load ../scripts/case

@test "a docker that cannot run is not a reason to revive the Swarm by hand" {
  world_before "${start}"
  fault 'docker node ls*' fail '127 docker: error while loading shared libraries'
  run_function "${verify}" require_swarm_leader
  assert_ended 75
  assert_output --partial 'error while loading shared libraries'
  refute_output --partial 'force-new-cluster'
}

@test "phase 1 changes nothing while Docker is down" {
  build_world "${three}"
  set_state host/host-1/swarm down
  refused 75 'Cannot connect to the Docker daemon' "${prepare}"
  assert_fix 'if Docker hangs: systemctl restart docker'
}

refuses_swarm_state() {
  build_world "${three}"
  if [[ "$1" == inactive ]]; then in_world leave_swarm host-1; fi
  set_state host/host-1/swarm "$1"
  refused "$2" "$3" "${prepare}"
}

while IFS='|' read -r state exit_status advice; do
  bats_test_function --tags quick --description "phase 1 gives advice for the Swarm state ${state}" -- \
    refuses_swarm_state "${state}" "${exit_status}" "${advice}"
done <<'CASES'
locked|78|docker swarm unlock
worker|78|docker node promote
inactive|78|there is no stack file
pending|75|again in a minute
error|78|systemctl restart docker
CASES

@test "a revival that keeps failing leads to restarting Docker, and only then to a new Swarm" {
  build_world "${three}"
  fault 'docker swarm init*--force-new-cluster*' fail '1 Error response from daemon: context deadline exceeded'
  recover host-1 --yes "${fenced[@]}"
  assert_ended 75
  assert_line --regexp 'Fix: .*systemctl restart docker.*last resort is a new Swarm'
}

@test "no revival is tried on a full Docker disk" {
  build_world "${three}"
  fault 'stat */var/lib/docker*' answer '0 4096'
  refused 75 'forcing a new Swarm cluster needs 200 MB' "${prepare}" "${fenced[@]}"
}

@test "a Swarm that Docker has dropped, but still has on disk, is not replaced" {
  build_world "${three}"
  set_state host/host-1/swarm inactive
  refused 75 'Docker reports no Swarm, but' "${prepare}" "${fenced[@]}"
  assert_fix 'systemctl restart docker'
}

@test "a revived Swarm keeps its network settings" {
  build_world "${three}"
  printf '{"AdvertiseAddr":"192.168.104.77","DataPathAddr":"192.168.105.1","DataPathPort":4790}\n' \
    >"${WORLD}/disk/host-1/var/lib/docker/swarm/docker-state.json"
  applied "${prepare}" "${fenced[@]}"
  assert_ran 'swarm init --force-new-cluster --advertise-addr 192.168.104.77 --data-path-addr 192.168.105.1 --data-path-port 4790'
}

# bats test_tags=exhaustive
@test "a busy Docker is retried until the deadline, and the next run continues" {
  build_world "${three}"
  fault 'docker service scale*' fail '1 Error response from daemon: rpc error: code = DeadlineExceeded' 2
  applied "${prepare}" "${fenced[@]}"
  assert_output --partial 'Retrying docker service'
  fault 'docker service scale*' fail '1 Error response from daemon: rpc error: code = DeadlineExceeded'
  fails 75 DeadlineExceeded "${prepare}" "${fenced[@]}"
  clear_faults
  applied "${prepare}" "${fenced[@]}"
}

# Every request to Docker, etcd or the API times out the first time that it is made.
survives_timeouts() {
  local tries=0
  world_before "$1"
  mkdir "${WORLD}/busy"
  run_script "$1" --apply "${OPTIONS_FOR[@]}"
  # A script may give up, but only with the status that means "run it again".
  while [[ "${status}" == 75 && "$((tries += 1))" -lt 20 ]]; do run_script "$1" --apply "${OPTIONS_FOR[@]}"; done
  assert_ended 0
  assert_sound
}

for name in "${prepare}" "${restore}" "${rewrite}" "${start}" "${reattach}"; do
  bats_test_function --description "${name#*/} finishes on a busy machine" -- survives_timeouts "${name}"
done

for name in "${verify}" "${remove}"; do
  bats_test_function --tags exhaustive --description "${name#*/} finishes on a busy machine" \
    -- survives_timeouts "${name}"
done

@test "a service is scaled down again until Swarm has cancelled its last task" {
  build_world "${three}"
  fault 'docker service ps*' answer 'task1' 2
  applied "${prepare}" "${fenced[@]}"
  assert_equal "$(journal | grep -c 'docker service scale --detach control-plane_host-1=0')" 3
}

@test "a Swarm that is, or may be, autolocked is not revived, because Docker would remove every container" {
  local key="${WORLD}/disk/host-1/var/lib/docker/swarm/certificates/swarm-node.key"
  build_world "${three}"
  echo '-----BEGIN ENCRYPTED PRIVATE KEY-----' >"${key}"
  refused 78 'this Swarm is autolocked' "${prepare}"
  rm -- "${key}"
  refused 78 /var/lib/docker/swarm "${prepare}"
}

# bats test_tags=exhaustive
@test "phase 4 asks for a restart of a Docker whose overlay networking has not survived the revival" {
  world_before "${start}"
  fault 'ss *:7946' answer ''
  fails 75 "Docker's overlay networking is down" "${start}"
  assert_fix 'systemctl restart docker'
  clear_faults
  reboot_host host-1
  recovered host-1 'Log in to host-2'
}

@test "overlay networking is checked again later, because the operator may have revived the Swarm by hand" {
  world_before "${verify}"
  erase_step host-1 start
  fault 'ss *:7946' answer ''
  refused 75 "Docker's overlay networking is down" "${verify}"
  fails 75 "Docker's overlay networking is down" "${start}"
}

@test "phase 4 warns and continues if it cannot tell whether overlay networking is up" {
  world_before "${start}"
  fault 'ss *:7946' fail '1 Cannot open netlink socket'
  applied "${start}"
  assert_output --partial "WARNING: could not check Docker's overlay networking"
}

@test "phase 2 refuses if the service has been scaled up again" {
  world_before "${restore}"
  set_state service/control-plane_host-1/scale 1
  refused 78 'control-plane_host-1 must be stopped' "${restore}"
}

@test "a returning host whose Swarm is locked or has failed is not told to remove itself" {
  world_before "${reattach}"
  set_state host/host-2/swarm locked
  refused 78 'docker swarm unlock' "${reattach}"
  set_state host/host-2/swarm error
  refused 75 'systemctl restart docker' "${reattach}"
  refute_output --regexp 'remove|--replace'
}

@test "after the service has started, a Swarm without a leader is reported with the way out" {
  local script
  world_before "${verify}"
  erase_step host-1 start
  set_state host/host-1/swarm leaderless
  for script in "${start}" "${verify}"; do
    refused 75 'the Swarm has no leader' "${script}"
    assert_fix 'docker swarm init --force-new-cluster'
  done
}

# bats test_tags=exhaustive
@test "a hold lifts the limits under which Swarm would give up, and the verify script puts them back" {
  local service=service/control-plane_host-2
  get_limits() { (cd "${WORLD}/state/${service}" && cat restart-{condition,max-attempts} update-failure-action | xargs); }
  world_before "${start}"
  set_state "${service}/restart-condition" on-failure
  set_state "${service}/restart-max-attempts" 3
  set_state "${service}/update-failure-action" rollback
  applied "${start}"
  assert_equal "$(get_limits)" 'any 0 pause'
  for host in host-2 host-3 host-1; do recovered "${host}" ''; done
  assert_equal "$(get_limits)" 'on-failure 3 rollback'
  refute grep -q plan.recovery "${WORLD}/state/${service}/labels"
}

@test "a task that Swarm does not schedule is named, with the command that replaces it" {
  world_before "${start}"
  set_state service/control-plane_host-1/constraint node.id==other
  fault 'docker service ps --no-trunc *' answer 'Pending 4 minutes ago "no suitable node"'
  fails 75 'control-plane_host-1 does not start: Pending' "${start}"
  assert_output --partial 'docker service update --force --detach --no-resolve-image control-plane_host-1'
}

@test "a task that had failed before the wait began is not blamed for a slow start" {
  world_before "${start}"
  set_state service/control-plane_host-1/constraint node.id==other
  fault 'docker service ps --no-trunc *' run \
    'echo "Preparing 3 minutes ago "; echo "Failed 14 minutes ago \"task: non-zero exit (137)\""; exit 0'
  fails 75 'waiting for the API of host-1' "${start}"
  assert_output --partial '--wait-factor 4'
  refute_output --partial 'non-zero exit'
}

@test "a wait that times out shows the task's own error" {
  world_before "${start}"
  set_state service/control-plane_host-1/constraint node.id==other
  set_state service/control-plane_host-1/error 'No such image: control-plane:v0.10.0'
  fails 75 'control-plane_host-1 does not start: Rejected 6 seconds ago "No such image' "${start}"
}
