#!/usr/bin/env bats
# The table of nodes tells the operator which applications can write, and the next step is the one that ends an outage.
load case
load ../hazards/replicas

# bats test_tags=exhaustive
@test "the table follows a node from its hold to its new primary, and its host is the first to return" {
  with_replica "${three}" host-3 host-1
  lose_quorum
  recovered host-1 'Log in to host-2' "${fenced[@]}"
  assert_line --regexp 'app:n1 +read-only +- +host-1 +its instance on host-3$'
  assert_line --regexp 'app:n2 +down +- +- +its instance on host-2$'

  recovered host-2 'Log in to host-3'
  assert_line --regexp 'app:n2 +writable +host-2 +- +-$'
  recover host-1 --json
  assert_equal "$(sed -n '/^{$/,/^}$/p' <<<"${output}" | jq -c '[.incident.stage, .hosts[].membership, .nodes[].awaited_hosts]')" \
    '["open","member","member","absent",["host-3"],[]]'

  recovered host-3 'Log in to host-1'
  assert_line --regexp 'app:n1 +writable +host-3 +host-1 +-$'
  run grep -ho '"node":"app:n1","state":"[a-z-]*"' "$(data_path host-1 plan-recovery/log)" "$(data_path host-3 plan-recovery/log)"
  assert_output --regexp 'held.*read-only.*writable'
}

# bats test_tags=exhaustive
@test "a host that no node needs waits for the one that ends an outage" {
  with_replica "${three}" host-3 host-1
  in_world edit_database app '.spec.nodes |= .[:1]'
  in_world deploy_database app
  lose_quorum
  recovered host-1 'Log in to host-3' "${fenced[@]}"
}

@test "without quorum, the table has the instances on this host" {
  local bundle
  for bundle in "${three}" systemd; do
    with_replica "${bundle}" host-1 host-2
    in_world write_patroni_configs
    lose_quorum
    pass_time 60
    recover host-1 --status
    assert_line --regexp 'app:n1 +read-only +- +host-1 +etcd$'
    assert_line --partial 'That table has only the instances on host-1'
    end_world
  done
}

# bats test_tags=exhaustive
@test "a database is INCOMPLETE while a replacement is pending, and ok once that host is retired" {
  world_after "${verify}"
  lose_hosts host-3
  recovered host-1 'Log in to host-3' --replace host-3
  assert_line --regexp 'app +INCOMPLETE .*host-3 was removed'
  assert_line --regexp 'app:n3 +down +- +- +a new copy on host-3$'
  refute_output --partial '--accept'
  recovered host-1 'The recovery is finished' --retire host-3
  assert_line --regexp 'app +ok '
  refute_output --partial 'app:n3'
}

# bats test_tags=exhaustive
@test "a held node does not wait for an instance that a removal has locked out" {
  local cluster
  with_replica "${three}" host-2 host-1
  lose_quorum
  recovered host-1 'Log in to host-2' "${fenced[@]}"
  cluster=$(get_state current)
  set_state "keys/${cluster}/plan-recovery%removed%app" '{"hosts":{},"lost_hosts":["host-2"]}'
  fails 75 'these nodes still have no primary: app:n1' "${three}/databases/promote.sh@host-1"
  set_state "keys/${cluster}/.deleted-instance-app-n1-host2" yes
  applied "${three}/databases/promote.sh@host-1"
  assert_primary host-1 '0 1'
}

@test "a restored node is not writable before its restore has opened it" {
  WORLD_INTACT=yes build_world "${three}"
  set_state "keys/old/plan-recovery%restore%app" '{"attempt":"rebuilt-1","request":{"spec":{"nodes":[]}}}'
  recover host-1 --status
  assert_line --regexp 'app:n1 +down .*its restore to be finished$'
}

@test "the post-mortem learns of an outage that began before phase 1" {
  with_replica "${three}" host-1 host-2
  in_world write_patroni_configs
  lose_quorum
  pass_time 60
  recovered host-1 'Log in to host-3' "${fenced[@]}" --no-partition
  run grep -ho '"node":"app:n1","state":"[a-z-]*"' "$(data_path host-1 plan-recovery/log)"
  assert_output --regexp 'read-only.*writable'
}

@test "a key that has outlived a host that was given up does not make its node writable" {
  local instance='{"id": "i", "host": "b", "scope": "app:n1", "database": "app"}'
  local library="${TEST_HOME}/../templates/functions"
  run jq -r -L "${library}/01-base" --arg silent '' --arg planned_retirements '' -f "${library}/22-nodes/list-nodes.jq" <<END
{"incident": "open b=replace", "instances": [${instance}], "restore": {}, "retired": {},
 "patroni": {"app:n1/members/i": {"state": "running", "role": "primary"}}}
END
  assert_output --partial '"state": "down"'
}
