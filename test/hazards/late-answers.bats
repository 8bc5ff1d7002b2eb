#!/usr/bin/env bats
# Docker carries out a command, but answers too late. One that is not idempotent must not be sent a second time.
load ../scripts/case

# assert_sent TIMES PATTERN
assert_sent() {
  assert_equal "$(changes | grep -cE -- "$2")" "$1"
}

# bats test_tags=exhaustive
@test "a restart and the removal of the mark are not repeated" {
  world_before "${verify}"
  fault 'docker service update --force*host-2' late '' 1
  fault 'docker node update --label-rm*' late '' 1
  clear_journal
  applied "${verify}"
  assert_sent 1 '^docker service update --force .*host-2$'
  assert_sent 1 '^docker node update --label-rm'
}

# bats test_tags=exhaustive
@test "a restart that has not taken effect is repeated" {
  world_before "${verify}"
  fault 'docker service update --force*host-2' hang '' 1
  clear_journal
  applied "${verify}"
  assert_sent 2 '^docker service update --force .*host-2$'
}

@test "leaving another Swarm and pinning the service are not repeated" {
  local enter='total-loss/node-2/6-reattach.sh'
  world_before "${enter}"
  fault 'docker swarm leave*' late '' 1
  fault 'docker service update*--constraint-add*' late '' 1
  clear_journal
  applied "${enter}" "${OPTIONS_FOR[@]}"
  assert_sent 1 '^docker swarm leave'
  assert_sent 1 '^docker service update .*--constraint-add'
}

@test "the gate of a lost server is not added twice" {
  world_before "${start}"
  fault 'docker service update*--mount-add*host-2' late '' 1
  clear_journal
  applied "${start}"
  assert_sent 1 '^docker service update .*--mount-add.*host-2$'
}

# bats test_tags=exhaustive
@test "a backup whose second save fails still copies the first" {
  compile_variant off-host "${three}" '.before = {rsync: "vault:/backups/", allowUnencrypted: true}'
  WORLD_INTACT=1 build_world off-host
  # shellcheck disable=SC2016 # expanded when the fault strikes
  fault 'etcdctl *put plan-recovery/baselines*' run \
    'printf "%s\n" "etcdctl *snapshot save*" fail "1 context deadline exceeded" 0 >"${WORLD}/faults/9-9"'
  applied off-host/before/backup.sh@host-1
  assert_line --partial 'as it was first saved'
  assert_ran rsync
}
