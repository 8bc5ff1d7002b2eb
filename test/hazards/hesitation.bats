#!/usr/bin/env bats
# An operator who declines, stops or changes their mind, while lost hosts come and go.
load ../scripts/case

# answer HOST LINE... runs recover.sh there without options.
answer() {
  type_on "$1" "${bundle}/recover.sh" "${@:2}"
}

list_placed_hosts() {
  jq -r '[.spec.nodes[].host_ids[]] | join(" ")' "${WORLD}/state/database/app.json"
}

compile_with_client() {
  compile_variant "${1:-with-client}" "${three}" '.hosts += [{id: "host-4", addresses: ["192.168.104.4"], mode: "client", state: "alive"}]'
}

# world_with_replica BUNDLE PRIMARY_HOST REPLICA_HOST
world_with_replica() {
  WORLD_INTACT=yes build_world "$1"
  in_world add_replica "$2" "$3"
  in_world write_to_clusters
  in_world cause_incident
  in_world start_instances
  pass_time 1
}

# bats test_tags=exhaustive
@test "the first screen names the data and every node, and the dry run behind it changes nothing" {
  world_with_replica "${three}" host-2 host-1
  fingerprint >"${WORLD}/tmp/before"
  answer host-1 return replace host-2 host-3 no no
  assert_ended 3
  assert_line --regexp "etcd +is restored from this host's own data, at revision 43"
  assert_line --regexp 'etcd +age of that data: 0 h 2 min'
  assert_line --regexp 'app:n1 +gets a primary on host-1 if .* only host-2 has'
  assert_line --regexp 'app:n[23] +is down with host-3. It is not dropped yet'
  assert_line --regexp 'Swarm +also restarts the containers of any worker'
  assert_line --regexp 'Cannot be undone: every container on host-1 restarts; .*promoting a replica'
  refute_output --partial 'docker swarm init'
  assert_unchanged "${WORLD}/tmp/before"

  assert_output --partial 'kept running? [not sure]'
  answer host-1 return return host-2 host-3 'not sure' no
  assert_output --partial 'kept running? [not sure]' # an earlier no may have been about another incident
  assert_line --partial 'bash recover.sh --fenced host-2,host-3 --hold-promotions'
  assert_line --regexp 'app:n1 +is read-only until it can be compared with host-2'
  refute_output --partial 'promoting a replica'

  fault 'etcdutl snapshot restore *' fail '1 no space left on device'
  answer host-1 return return host-2 host-3 no no
  assert_ended 3
  assert_line --regexp 'databases +are not known until etcd is back'
}

@test "removing two hosts is one decision, which only their names confirm" {
  world_after "${start}"
  answer host-1 replace retire yes host-2
  assert_ended 3
  assert_line --regexp 'app:n1 +keeps running on host-1'
  assert_line --regexp 'app:n3 +is DROPPED'
  assert_line --partial 'Cannot be undone: removing host-2, host-3; dropping app:n2 on host-2, app:n3 on host-3.'
  refute_output --partial 'NOT OFF'
  assert_equal "$(list_placed_hosts)" 'host-1 host-2 host-3'

  answer host-1 replace retire 'host-3, host-2' no
  assert_equal "$(grep -c 'Remove host.*? Type' <<<"${output}")" 1
  assert_line --partial 'Done: removed host-2, removed host-3'
  assert_line --partial 'Dropped: app:n2 on host-2, app:n3 on host-3'
}

@test "a machine that boots after the confirmation is not removed without another" {
  world_after "${reattach}"
  fault 'mkdir -p -- *specs.new' run 'switched_on host-3; tick 20' 1
  answer host-1 replace host-3 no
  assert_ended 3
  assert_output --regexp 'changed since you confirmed.*What happens.*host-3 +is NOT OFF: its old node is ready'
  assert_equal "$(list_placed_hosts)" 'host-1 host-2 host-3'
}

# bats test_tags=exhaustive
@test "an unattended run does not drop the node of a host that has booted, unless an option says so" {
  world_after "${reattach}"
  switch_on host-3
  pass_time 20
  recover host-1 --yes --replace host-3
  assert_refuses 78 'host-3 is NOT OFF: its old node is ready'
  assert_fix 'add --remove-running host-3'
  assert_equal "$(list_placed_hosts)" 'host-1 host-2 host-3'
  recovered host-1 'Log in to host-3' --replace host-3 --remove-running host-3
  assert_equal "$(list_placed_hosts)" 'host-1 host-2'
}

# bats test_tags=exhaustive
@test "an unattended removal stops if the machine boots after the preflight checks" {
  world_after "${reattach}"
  fault 'mkdir -p -- *specs.new' run 'switched_on host-3; tick 20' 1
  recover host-1 --yes --replace host-3
  assert_failure
  assert_fix 'add --remove-running host-3'
  assert_equal "$(list_placed_hosts)" 'host-1 host-2 host-3'
}

# bats test_tags=exhaustive
@test "on systemd, a running Postgres stops an unattended removal, and a replacement machine does not" {
  local script='plain-systemd/host-1/5-remove.sh:host-3'
  compile_variant plain-systemd "${three}" '.orchestrator = "systemd" | del(.swarm)'
  WORLD_INTACT=yes build_world plain-systemd
  in_world stop_unit host-3
  fails 78 'host-3 is NOT OFF: the port of its instance app-n3-host3 is open' "${script}" --quorum-intact
  assert_equal "$(changes)" ''
  replace_machine host-3
  applied "${script}" --quorum-intact
  assert_output --partial 'WARNING: host-3 may be running: a machine answers at 192.168.104.3'
}

# bats test_tags=exhaustive
@test "with quorum, a host that only the inventory calls destroyed is not dropped along with another" {
  compile_variant two-replaced "${three}" '.hosts[2].state = "replaced"
    | .hosts += [{id: "host-4", addresses: ["192.168.104.4"], mode: "client", state: "replaced"}]'
  WORLD_INTACT=yes build_world two-replaced
  in_world add_replica host-2 host-4
  in_world write_to_clusters
  lose_hosts host-3 host-4
  recover host-1 --yes --replace host-3
  assert_ended 3
  assert_line --partial 'host-4, which is not healthy'
  refute_output --partial 'Dropped'
}

# bats test_tags=exhaustive
@test "a withdrawn decision is saved even if the removal of another host stops" {
  compile_with_client
  build_world with-client
  lose_hosts host-4
  recovered host-1 'Log in to host-2' "${fenced[@]}" --replace host-3,host-4
  recovered host-2 'Log in to host-1'
  type_on host-1 "${bundle}/recover.sh --return host-4" no
  assert_failure
  assert_line --partial 'host-4 is no longer to be replaced or retired'
  recover host-2 --status
  assert_line --regexp 'Unfinished: removing host-3, which must stay off .*; bringing host-4 back'
}

# bats test_tags=exhaustive
@test "a client host that has come back is not given up again when it reboots" {
  compile_with_client
  build_world with-client
  lose_hosts host-4
  recovered host-1 'Log in to host-2' "${fenced[@]}" --replace host-3,host-4
  switch_on host-4
  pass_time 60
  recovered host-2 'bash recover.sh --replace host-3'
  assert_line --partial 'host-4 is no longer to be replaced or retired'
  lose_hosts host-4
  recover host-2 --yes
  assert_line --index -1 --regexp 'bash recover.sh --replace host-3$'
}

# bats test_tags=exhaustive
@test "the recovery host keeps its node while its disk may only be unmounted" {
  world_after "${reattach}"
  mv -- "$(here instances/db-1)" "${WORLD}/tmp/unmounted-disk"
  recover host-1 --yes --replace host-3
  assert_ended 3
  assert_line --partial 'the data of app is missing on host-1'
  assert_fix 'add --data-lost app'
  assert_equal "$(list_placed_hosts)" 'host-1 host-2 host-3'
  recover host-1 --yes --data-lost app
  assert_line --partial 'Dropped: app:n1 on host-1, app:n3 on host-3'
}

# bats test_tags=exhaustive
@test "a host that is reattached after its node was dropped sets that data aside" {
  world_after "${start}"
  applied "${remove}" --also host-3
  mkdir "$(data_path host-3 instances/app-n3-n1-other)"
  answer host-3 yes
  assert_line --regexp 'app-n3-host3 +has been dropped'
  assert [ -d "$(data_path host-3 instances)"/.before-*/app-n3-host3 ]
  assert [ -d "$(data_path host-3 instances/app-n3-n1-other)" ]
  recovered host-1 'Log in to host-2'
  assert_equal "$(list_placed_hosts)" 'host-1 host-3'
}

# bats test_tags=exhaustive
@test "a dropped instance on a file system of its own keeps its host from counting as cleared" {
  world_after "${start}"
  applied "${remove}" --also host-3
  echo "$(data_path host-3 instances/app-n3-host3) $(get_state host/host-3/data)/instances/app-n3-host3" >"${WORLD}/mounts"
  recover host-3 --yes
  assert_fix 'unmount it'
  assert_equal "$(find "${WORLD}/state/keys" -name '*cleared*')" ''
}

# bats test_tags=exhaustive
@test "a host that comes back without any script gets no node until its old data is out of the way" {
  compile_with_client
  WORLD_INTACT=yes build_world with-client
  lose_hosts host-3 host-4
  applied with-client/host-1/5-remove.sh:host-3 --quorum-intact --also host-4
  switch_on host-4
  refused_with 78 'host-4 may still have the data of a dropped instance' with-client/databases/re-add.sh:host-4@host-1
  assert_fix 'on host-4, run bash recover.sh'
  recovered host-4 'Log in to'
  applied with-client/databases/re-add.sh:host-4@host-1 --no-verification
  assert_equal "$(list_placed_hosts)" 'host-1 host-2 host-4'
}

# bats test_tags=exhaustive
@test "a removal waits for a client host that is still restarting" {
  compile_with_client
  WORLD_INTACT=yes build_world with-client
  lose_hosts host-3 host-4
  set_state swarm-delay 20
  in_world switched_on host-4
  applied with-client/host-1/5-remove.sh:host-3 --quorum-intact
  assert_output --regexp 'Waiting for .*(host-4|the client hosts)'
  assert_equal "$(list_placed_hosts)" 'host-1 host-2 host-4'
}

# bats test_tags=exhaustive
@test "an instance keeps its data if its removal was recorded, but never sent" {
  world_after "${start}"
  killed_at 'curl *remove_host*' "${remove}" --also host-3
  mkdir "$(data_path host-3 instances/app-n3-host3)"
  recovered host-3 'Log in to'
  assert [ -d "$(data_path host-3 instances/app-n3-host3)" ]
}

# bats test_tags=exhaustive
@test "a backup does not replace newer data without showing both" {
  WORLD_INTACT=yes build_world "${three}"
  applied "${three}/before/backup.sh@host-1"
  cp -- "$(here plan-recovery/snapshots)"/*.tar "${WORLD}/disk/host-1/root/backup.tar"
  lose_hosts host-2 host-3
  stop_container host-1
  sed -i 's/^revision=.*/revision=9000/' "$(here etcd/member/snap/db)"
  type_on host-1 "${bundle}/recover.sh --from /root/backup.tar ${fenced[*]}" no
  assert_line --regexp 'etcd +is restored from /root/backup.tar, at revision 4321'
  assert_line --regexp 'host-1 +has NEWER data of its own, at revision 9000'
  assert_line --regexp 'app:n1 +keeps its primary on host-1'
  allowed "${prepare}" --from /root/backup.tar
  assert_line --regexp 'WARNING: .* newer data .revision 9000'
}

# bats test_tags=exhaustive
@test "a new machine that was initialized is told how to set its empty cluster aside" {
  local command
  WORLD_INTACT=yes build_world "${three}"
  applied "${three}/before/backup.sh@host-1"
  cp -- "$(here plan-recovery/snapshots)"/*.tar "${WORLD}/disk/host-1/root/backup.tar"
  lose_hosts host-2 host-3
  stop_container host-1
  cp -- "${WORLD_SUITE}/ca/stranger.crt" "$(here certificates/ca.crt)"
  refused_with 78 'belong to different clusters' "${prepare}" --from /root/backup.tar
  command=$(sed -n 's/.*set it aside, as root: //p' <<<"${output}")
  on_machine host-1 -c "${command}"
  allowed "${prepare}" --from /root/backup.tar
}

@test "an interruption before quorum is back says how to continue" {
  build_world "${three}"
  fault 'etcdutl snapshot restore *' run 'kill -TERM -1' 1
  recover host-1 --yes "${fenced[@]}"
  assert_line --partial 'Postgres on host-1 may stay down until phase 4 has finished'
  assert_line --index -1 --partial 'Interrupted. To continue, run the same command again.'
}

# bats test_tags=exhaustive
@test "a recovery that is continued keeps the surviving primary" {
  world_with_replica "${three}" host-1 host-2
  killed_at 'docker service scale*' "${prepare}" "${fenced[@]}" --no-partition
  settle
  applied "${prepare}" "${fenced[@]}" --no-partition
  applied "${restore}"
  recovered host-1 'Log in to host-3' "${fenced[@]}" --no-partition
  refute_output --partial 'Holding'
  pass_time 60
  assert_equal "$(get_state primary)" app-n1-host1
}

# bats test_tags=exhaustive
@test "a recovery that is continued does not take a survivor that it has stopped for a lost one" {
  compile_seven
  world_with_replica seven host-2 host-1
  applied seven/host-1/1-prepare.sh --fenced host-4,host-5,host-6,host-7 --no-partition
  recovered host-1 'Log in to host-' --fenced host-4,host-5,host-6,host-7 --no-partition
  refute_output --partial 'Holding'
}

# bats test_tags=exhaustive
@test "--hold-promotions counts until phase 4, and outlasts an interruption" {
  world_with_replica "${three}" host-1 host-2
  applied "${prepare}" "${fenced[@]}" --no-partition
  applied "${restore}"
  applied "${rewrite}"
  applied "${prepare}" "${fenced[@]}" --hold-promotions
  recovered host-1 'Log in to host-2' "${fenced[@]}" --no-partition
  assert_output --partial 'Holding app:n1'
}

# bats test_tags=exhaustive
@test "a Swarm that loses its leader again is revived before any removal" {
  world_before "${reattach}"
  switch_off host-2
  refused_with 75 'the Swarm has lost its quorum again' "${remove}" --also host-3
  recover host-3 --yes --also host-2
  assert_fix 'run bash recover.sh on host-1, to force a new Swarm cluster'
  assert_line --partial 'If this step keeps failing: '
  answer host-1 replace return yes
  assert_line --partial 'Cannot be undone: every container on host-1 restarts.'
  assert_line --partial 'Done: forced a new Swarm cluster'
  recovered host-3 'Log in to host-1' --also host-2
}

@test "many databases share the rows of a screen" {
  run jq -Rnr --argjson all false -f "${TEST_HOME}/../templates/functions/20-interview/format-effects.jq" \
    < <(for n in {1..50}; do printf '%s\n' "db${n}:n1 kept keeps running" "db${n}:n2 dropped is DROPPED"; done)
  assert_output $'  each of db1:n1, db2:n1 and 48 more keeps running\n  each of db1:n2, db2:n2 and 48 more is DROPPED'
}

# bats test_tags=exhaustive
@test "the operator is told to power on a client host that is off, once quorum is back" {
  compile_with_client
  build_world with-client
  lose_hosts host-4
  recovered host-1 'Log in to host-2' "${fenced[@]}"
  assert_line --regexp 'Power these client hosts on now.*: host-4$'
  switch_on host-4
  recovered host-2 'Log in to host-3'
  refute_output --partial 'Power these'
}

# bats test_tags=exhaustive
@test "a node that waits for an instance on a client host is promoted in the run that starts that host" {
  compile_with_client
  WORLD_INTACT=yes build_world with-client
  in_world add_replica host-2 host-4
  in_world write_to_clusters
  in_world cause_incident
  lose_hosts host-4
  recovered host-1 'Log in to host-2' "${fenced[@]}"
  recovered host-2 'Log in to host-3'
  recovered host-3 'Log in to host-1'
  assert_line --regexp 'app:n1 +read-only .* its instance on host-4$'
  fault 'docker service inspect control-plane_host-4' run 'switched_on host-4' 1
  recovered host-1 'The recovery is finished'
  assert_output --partial 'Promoting '
}

# bats test_tags=exhaustive
@test "gossip is muted only during a revival, even if the script is killed" {
  compile_with_client
  build_world with-client
  applied with-client/host-1/1-prepare.sh "${fenced[@]}"
  assert_order 'ip rule add' 'swarm init' 'ip rule del' 'service scale'
  set_state host/host-1/ip-rule 'ipproto udp sport 7946 blackhole'
  recovered host-1 'Log in to host-2' "${fenced[@]}"
  assert [ ! -e "${WORLD}/state/host/host-1/ip-rule" ]
}

# bats test_tags=exhaustive
@test "a revival goes ahead on a kernel that cannot mute gossip" {
  compile_with_client
  build_world with-client
  fault 'ip rule add *' fail '2 Error: argument "ipproto" is wrong'
  applied with-client/host-1/1-prepare.sh "${fenced[@]}"
  assert_not_ran 'ip rule del'
}

@test "gossip is unmuted even if the rules cannot be listed" {
  compile_with_client
  build_world with-client
  fault 'ip rule list *' fail '1 Dump terminated'
  applied with-client/host-1/1-prepare.sh "${fenced[@]}"
  assert_order 'ip rule add' 'swarm init' 'ip rule del'
}

# bats test_tags=exhaustive
@test "a kernel that would drop every packet gets no rule" {
  local script='old-kernel/host-1/1-prepare.sh'
  compile_with_client old-kernel
  build_world old-kernel
  sed -i 's/uname -r/echo 4.14.355-275.amzn2.x86_64/' "${GENERATED}/${script}"
  applied "${script}" "${fenced[@]}"
  assert_not_ran 'ip rule add'
}

@test "a rollback unmutes the gossip after a killed revival" {
  world_before "${restore}"
  set_state host/host-1/ip-rule 'ipproto udp sport 7946 blackhole'
  applied "${undo}"
  assert [ ! -e "${WORLD}/state/host/host-1/ip-rule" ]
}
