#!/usr/bin/env bats
# Phase 4: the recovery host serves the cluster on its own.
load case

@test "phase 4 starts one service, and publishes the recovery ID only after the others are gated" {
  world_after "${start}"
  assert_voters host-1
  assert_equal "$(in_world scale_of host-1)" 1
  assert_equal "$(get_state host/host-2/cp)" off
  assert_equal "$(get_state "recovered/$(get_state current)")" "$(<"$(run_dir host-1)/id")"
  assert_order '2379/health$' 'mount-add .*control-plane_host-3' 'put plan-recovery '
}

@test "a repeated phase 4 leaves a gated service alone, because Swarm would never schedule its waiting task" {
  world_before "${start}"
  fault 'etcdctl *put plan-recovery *' fail '1 no space'
  run_script "${start}" --apply
  assert_ran '.*mount-add .*control-plane_host-3'
  clear_faults
  clear_journal
  applied "${start}"
  assert_ran '.*put plan-recovery .*'
  assert_not_ran '.*mount-add.*'
}

@test "phase 4 does not start the promote script if no node is held" {
  world_before "${start}"
  applied "${start}"
  refute_line --regexp '  databases/promote\.sh$'
}

# start_fails STATUS MESSAGE: no other host is told that the cluster has been restored.
start_fails() {
  fails "$1" "$2" "${start}"
  assert_not_ran 'put plan-recovery '
  clear_faults
}

@test "phase 4 fails on an uninitialized API, an unhealthy etcd or a second voter" {
  world_before "${start}"
  fault 'curl *192.168.104.1:3000/v1/hosts' answer 409
  start_fails 78 'started without the restored data'
  fault 'curl */health' answer '{"health":"false"}'
  start_fails 75 'etcd on host-1 is not healthy'
  add_member "$(get_state current)" 2
  start_fails 78 'the voting members are host-1 host-2'
}

@test "phase 4 refers to phase 1 if the Swarm has lost quorum again, although Docker still answers" {
  world_before "${start}"
  local host
  for host in host-2 host-3; do set_state "node/$(get_state "host/${host}/node")/role" manager; done
  fails 78 'the Swarm has lost quorum since phase 1: 0 of its 2 other managers are up' "${start}"
  assert_output --partial 'run host-1/1-prepare.sh again'
  assert_not_ran 'docker service update'
}

@test "a client host that kept running is restarted once, because it would get no work otherwise" {
  world_after "${five}/eu-1/4-start.sh"
  assert_ran 'docker service update .*--force .*pgedge_eu-worker-1'
  already_done "${five}/eu-1/4-start.sh"
}

# bats test_tags=exhaustive
@test "phase 4 continues after a reboot and an expired plan" {
  world_before "${start}"
  killed_at 'etcdctl *put plan-recovery *' "${start}"
  reboot_host host-1
  pass_time 4000
  recovered host-1 'Next: host-2/6-reattach.sh'
  apply_script host-2/6-reattach.sh
  assert_voters host-1 host-2
}

@test "phase 4 continues after a reboot just before the service was started" {
  world_before "${start}"
  killed_at 'docker service *control-plane_host-1*' "${start}"
  reboot_host host-1
  recovered host-1 'Next: host-2/6-reattach.sh' "${fenced[@]}"
  assert_voters host-1
}

# bats test_tags=exhaustive
@test "phase 4 forces a new Swarm cluster only if it is told to, and only if the Swarm still needs that" {
  local host
  world_before "${start}"
  killed_at 'docker service *control-plane_host-1*' "${start}"
  fails 75 'it does not need --force-new-cluster' "${start}" --force-new-cluster
  for host in host-2 host-3; do set_state "node/$(get_state "host/${host}/node")/role" manager; done
  set_state host/host-1/swarm leaderless
  reboot_host host-1
  refused 75 'the Swarm has lost its quorum again' "${start}"
  recover host-1 --status
  assert_output --partial 'Unfinished: forcing a new Swarm cluster'
  recovered host-1 'Next: host-2/6-reattach.sh'
  assert_ran 'docker swarm init --force-new-cluster'
  assert_output --partial 'Done: restored quorum'
}

@test "phase 4, when it is terminated, stops the promote script that it has started" {
  world_before "${start}"
  mkdir "${WORLD}/tmp/databases"
  cat >"${WORLD}/tmp/databases/promote.sh" <<'STUB'
trap 'echo "promote script stopped"; exit 143' TERM
until compgen -G '/dev/shm/plan.*/child-script.promote' >/dev/null; do :; done
kill -TERM "${PPID}"
main() { while ((SECONDS < 10)); do :; done; }
main "$@"
STUB
  run_function "${start}" 'run_promote_script --apply'
  assert_ended 143
  assert_line 'promote script stopped'
}
