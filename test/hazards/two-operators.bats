#!/usr/bin/env bats
# Two operators, plans or bundles: only one recovery runs at a time.
load ../scripts/case

# bats test_tags=quick
@test "only one script runs on a machine, even one without a data directory" {
  build_world "${three}"
  exec {held}<"$(here)"
  flock "${held}"
  refused 75 'another recovery script' "${prepare}"
  rm -r -- "$(here)"
  exec {held}<"${WORLD}/disk/host-1/${data%/*}"
  flock "${held}"
  refused 75 'another recovery script' "${prepare}"
}

# bats test_tags=exhaustive
@test "another host's bundle is refused during a recovery, and after it" {
  local second='before-the-incident/host-2/1-prepare.sh'
  bundle='before-the-incident'
  plan="${GENERATED}/${bundle}/plan.json"
  play host-1/1-prepare.sh
  switch_on host-2
  refused_with 78 'another host of this Swarm is being recovered' "${second}" --fenced host-1,host-3
  # A machine in another Swarm sees no mark, but finds the leader.
  apply_script host-1/2-restore.sh
  apply_script host-1/3-rewrite.sh
  apply_script host-1/4-start.sh
  rm -f -- "${WORLD}"/state/node/*/mark
  refused_with 78 'host-1 has a leader' "${second}" --fenced host-3
}

@test "a recovery that begins elsewhere while the snapshot is saved is not stopped" {
  local second='before-the-incident/host-2/1-prepare.sh' node
  bundle='before-the-incident'
  plan="${GENERATED}/${bundle}/plan.json"
  play host-1/1-prepare.sh
  switch_on host-2
  node=$(get_state host/host-1/node)
  rm -- "${WORLD}/state/node/${node}/mark"
  fault 'etcdutl snapshot restore*' run "put node/${node}/mark rival"
  fails 78 'another host of this Swarm is being recovered' "${second}" --fenced host-1,host-3
  refute grep -q 'docker service scale' <(journal)
}

@test "if the revival fails because another operator was faster, their recovery is not stopped" {
  local node
  build_world "${three}"
  node=$(get_state host/host-2/node)
  fault 'docker swarm init*' run "force_new_swarm_cluster host-1; put node/${node}/mark rival; mark_node host-2 ready; exit 1"
  fails 78 'another host of this Swarm is being recovered' "${prepare}" "${fenced[@]}"
  refute grep -q 'docker service scale' <(journal)
}

# bats test_tags=exhaustive
@test "a host that has revived the same Swarm for itself has to join that of the recovery host" {
  local node info
  world_before "${reattach}"
  node=$(get_state host/host-2/node)
  info=$(jq -nc --arg node "${node}" '{DockerRootDir: "/var/lib/docker", Swarm: {NodeID: $node, NodeAddr: "192.168.104.2",
    LocalNodeState: "active", ControlAvailable: true, RemoteManagers: [{NodeID: $node}]}}')
  fault 'docker info*' answer "${info}"
  refused_with 75 'Docker has not reconnected' "${reattach}"
  clear_faults
  fault 'docker info*' answer "$(jq -c '.Swarm.Managers = 1' <<<"${info}")"
  refused_with 64 "the Swarm's join token is required" "${reattach}"
}

@test "another plan's directory is an obstacle only once it has set data aside" {
  local folder
  build_world "${three}"
  folder="$(here plan-recovery)/acme-host-1-000000000000-1"
  mkdir -p "${folder}"
  allowed "${prepare}" "${fenced[@]}"
  mkdir -p "${folder}/before/etcd"
  touch -d '+1 minute' "${folder}"
  refused 78 'belongs to an unfinished recovery' "${prepare}"
}
