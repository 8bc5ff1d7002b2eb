#!/usr/bin/env bats
# The end of a recovery: `ok` is true, and the exit status is 0 only if nothing is left to decide.
load case

set_patroni_config() { set_state "keys/$(get_state current)/%patroni%app:n1%config" "$1"; }

add_repair_note() {
  mkdir -p "$(here plan-recovery/repairs)"
  echo "rows may be missing (noted $1)" >>"$(here plan-recovery/repairs/app)"
}

# bats test_tags=exhaustive
@test "a paused Patroni is at risk until it is resumed or accepted, and again if it is paused again" {
  local id
  world_after "${verify}"
  set_patroni_config '{"pause":true}'
  undecided app
  assert_line --regexp 'app +AT RISK .* Patroni is paused on n1'
  id=$(get_acceptance_id)
  recovered host-1 'The recovery is finished' --accept "${id}"
  assert_line --regexp 'app +AT RISK .* accepted: Patroni is paused on n1'
  assert_file_contains "$(here plan-recovery/log)" 'The operator has accepted in database app: Patroni is paused'
  recover host-1 --status
  assert_ended 0

  set_patroni_config '{}'
  recovered host-1 'The recovery is finished'
  assert_line --regexp 'app +ok '
  set_patroni_config '{"pause":true}'
  undecided app --accept "${id}"
  assert_output --partial "--accept ${id} accepts nothing"
}

# bats test_tags=exhaustive
@test "an acceptance covers no repair note that was added after its ID was shown" {
  local id
  world_after "${verify}"
  add_repair_note 01:00
  undecided app
  id=$(get_acceptance_id)
  add_repair_note 02:00
  undecided app --accept "${id}"
  recovered host-1 'The recovery is finished' --accept "$(get_acceptance_id)"
  add_repair_note 03:00
  undecided app
}

# bats test_tags=exhaustive
@test "the recovery host exits with 3 for a decision, even if the next step is on another host" {
  build_world "${three}"
  add_repair_note 01:00
  recover host-1 --yes "${fenced[@]}" --replace host-2,host-3
  assert_ended 3
  assert_line --regexp 'Left to do: .*your decision on app'
  assert_line --index -1 --partial 'Log in to host-2'
}

# bats test_tags=exhaustive
@test "on Swarm, the restarts of the returned servers are enough for Patroni to learn the members" {
  world_before "${verify}"
  set_patroni_config '{}'
  recover host-1 --status
  assert_line --regexp 'app +AT RISK .* may not know the servers that have joined'
  applied "${verify}"
  assert_line --regexp 'app +ok '
  refute_output --partial 'until every Patroni has asked'
}

# bats test_tags=exhaustive
@test "the recovery host restarts for Patroni's sake if all other servers are new" {
  local host
  build_world "${three}"
  recovered host-1 'Log in to host-2' "${fenced[@]}" --replace host-2,host-3
  for host in host-2 host-3; do
    replace_machine "${host}"
    recovered "${host}" 'Log in to' --swarm-token-file /root/manager-token
  done
  set_patroni_config '{}'
  recovered host-1 'The recovery is finished' --writes-paused
  assert_output --partial 'Restart host-1'
  refute_output --partial 'until every Patroni has asked'
}

# bats test_tags=exhaustive
@test "on systemd, the recovery host restarts once, so that Patroni asks for the members" {
  local script=systemd/host-1/8-verify.sh
  world_before "${script}"
  set_patroni_config '{}'
  applied "${script}"
  assert_order 'systemctl kill' 'systemctl restart'
  assert_output --partial 'to see that every Patroni has reconnected'
  refute_output --partial 'until every Patroni has asked'
  already_done "${script}"
}

# bats test_tags=exhaustive
@test "if a restart would leave Patroni without etcd, verification waits until its list of members has expired" {
  local number
  build_world "${three}"
  recovered host-1 'Log in to host-2' "${fenced[@]}" --replace host-2,host-3
  for number in 2 3; do
    replace_machine "host-${number}"
    move_machine "host-${number}"
    recovered "host-${number}" 'Log in to' --swarm-token-file /root/manager-token \
      --host "host-${number}" --address "192.168.204.${number}"
  done
  set_patroni_config '{"ttl":100}'
  recovered host-1 'The recovery is finished' --writes-paused
  assert_line --regexp 'Waiting (9|10)[0-9]{2} s until every Patroni has asked'
  refute_output --partial 'Restart host-1'
  assert_line --regexp 'app +ok '
}
