#!/usr/bin/env bats
# Three regions, each with a server and a client host. Only that of host-1 and host-4 survives.
load ../scripts/case

# build_regions ORCHESTRATOR PRIMARY_HOST REPLICA_HOST leaves the recovery host without an instance.
build_regions() {
  local orchestrator="$1" primary="$2" replica="$3"
  compile_variant "regions-${orchestrator}" "${three}" ".orchestrator = \"${orchestrator}\""' | .hosts = [range(1; 7)
    | {id: "host-\(.)", addresses: ["192.168.104.\(.)"], mode: (if . < 4 then "server" else "client" end),
      state: (if IN(2, 3) then "lost" else "alive" end)}]'
  WORLD_INTACT=1 build_world "regions-${orchestrator}"
  in_world edit_database app '.spec.nodes |= .[3:]'
  in_world deploy_database app
  in_world add_replica "${primary}" "${replica}"
  in_world write_to_clusters
}

lose_regions() {
  in_world cause_incident
  lose_hosts host-5 host-6
  in_world start_instances
}

# bats test_tags=exhaustive
@test "the last commit of a primary on a lost client host is set aside, not rewound" {
  build_regions swarm host-5 host-4
  in_world commit_row unsent
  lose_regions
  recovered host-1 'Log in to host-2' "${fenced[@]}" --no-partition
  assert_line --partial 'Promoting app-n1-host4'
  switch_on host-5
  switch_on host-6
  recovered host-3 'Log in to host-2'
  recovered host-2 'Log in to host-5'
  recovered host-5 'Log in to host-1'
  assert_line --partial 'app-n1-host5 had commits that its primary lacks'
  recover host-1 --yes
  assert_line --regexp 'app +REPAIR '
  assert_sound
}

# bats test_tags=exhaustive
@test "a lagging replica is not promoted without its primary on a lost client host" {
  build_regions swarm host-5 host-4
  set_state stuck/app-n1-host4 yes
  in_world write_to_clusters
  lose_regions
  recovered host-1 'Log in to host-2' "${fenced[@]}" --no-partition
  assert_line --partial 'stays read-only until app-n1-host5 on host-5 is back'
  assert_line --partial 'recover.sh --replace host-5'
}

# bats test_tags=exhaustive
@test "a primary on a client host that has rebooted is waited for" {
  build_regions swarm host-5 host-4
  lose_regions
  switch_on host-5
  stop_container host-5
  in_world stop_patroni app-n1-host5
  recovered host-1 'Log in to host-2' "${fenced[@]}" --no-partition
  assert_line --partial 'stays read-only until app-n1-host5 on host-5 is back'
}

# bats test_tags=exhaustive
@test "a replica on a lost client host is checked before it follows the primary" {
  build_regions swarm host-4 host-5
  lose_regions
  recovered host-1 'Log in to host-2' "${fenced[@]}" --no-partition
  refute_line --partial 'Holding '
  assert_ran 'revoke-role instance-app-n1-host5'
  uninstall etcdctl
  recover host-5 --yes
  assert_line --partial 'Install etcdctl 3.6'
}

# bats test_tags=exhaustive
@test "a hold does not suggest replacing a host that is up" {
  build_regions swarm host-4 host-1
  in_world cause_incident
  in_world stop_patroni app-n1-host4
  recover host-1 --yes "${fenced[@]}" --hold-promotions
  assert_line --partial 'stays read-only until app-n1-host4 on host-4 is back'
  refute_line --partial 'recover.sh --replace host-4'
}

# bats test_tags=exhaustive
@test "replacing only the servers of lost regions leads to replacing their clients" {
  build_regions swarm host-4 host-2
  lose_regions
  recover host-1 --yes "${fenced[@]}" --replace host-2,host-3
  assert_fix 'add --replace host-5,host-6'
  recovered host-1 'Log in to host-2' --replace host-2,host-3 --replace host-5,host-6
}

# bats test_tags=exhaustive
@test "systemd: a node that the recovery host cannot query is promoted on its own host" {
  build_regions systemd host-2 host-4
  in_world cause_incident
  fault 'psql *' fail '2 FATAL: pg_hba.conf rejects connection'
  recovered host-1 'Log in to host-2' "${fenced[@]}" --no-partition
  assert_line --partial 'To promote it, run bash recover.sh on host-4 now'
  refute_line --partial 'Waiting for the instances'
  clear_faults
  recovered host-4 'Log in to host-2'
  assert_line --partial 'Promoting app-n1-host4'
  refute_line --partial 'recover.sh --replace host-5'
}
