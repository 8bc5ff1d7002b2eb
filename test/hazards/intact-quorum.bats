#!/usr/bin/env bats
# A cluster that seems to have kept its quorum may be one half of another bundle's recovery.
load ../scripts/case

setup() {
  WORLD_INTACT=yes build_world "${three}"
  switch_off host-2
}

@test "with quorum, no host is removed while a registered server does not vote" {
  sed -i '/|host-2|/d' "${WORLD}/state/members/old"
  refused_with 78 'host-2 is not a voting member, so a recovery may be unfinished' "${remove}" --quorum-intact
}

@test "with quorum, no host is removed while another server serves a restored cluster" {
  allowed "${remove}" --quorum-intact
  # The first read is that of this host.
  fault 'etcdctl * get *plan-recovery' answer '' 1
  set_state recovered/old other-host-3-000000000000-1.5eed
  refused_with 78 'split brain: host-3 and host-1 serve different clusters' "${remove}" --quorum-intact
}

@test "with quorum, no host is removed while another server does not say which cluster it serves" {
  fault 'etcdctl * get *plan-recovery' answer '' 1
  fault 'etcdctl * get *plan-recovery' fail '1 context deadline exceeded'
  refused_with 75 'could not tell whether host-3 serves the same cluster' "${remove}" --quorum-intact
}

@test "with quorum, no host is removed while a slow server may lead another cluster" {
  fault 'curl *192.168.104.3:2379/*' hang
  fault 'curl *192.168.104.3:3000/*' hang
  allowed "${remove}" --quorum-intact # its peer port shows that it is in this cluster
  fault 'curl *192.168.104.3:2380/members' answer '[{"name":"host-3"}]'
  refused_with 75 'could not tell whether host-3 serves the same cluster' "${remove}" --quorum-intact
  clear_faults
  fault 'curl *192.168.104.3:*' hang
  refused_with 75 'could not tell whether host-3 serves the same cluster' "${remove}" --quorum-intact
}
