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
  local enter='total-loss/05-reattach-on-node-2.sh'
  world_before "${enter}"
  fault 'docker swarm leave*' late '' 1
  fault 'docker service update*--constraint-add*' late '' 1
  clear_journal
  applied "${enter}" "${OPTIONS_FOR[@]}"
  assert_sent 1 '^docker swarm leave'
  assert_sent 1 '^docker service update .*--constraint-add'
}
