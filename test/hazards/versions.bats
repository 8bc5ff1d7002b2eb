#!/usr/bin/env bats
# A Control Plane of another release than the one that wrote the data.
load ../scripts/case

set_version() { fault "curl * -f http://$1:3000/v1/version" answer "{\"version\": \"$2\"}"; }

# bats test_tags=exhaustive
@test "a backup is not restored under an older release, under a newer one only on request, and an unknown one is pointed out" {
  local prepare='systemd/host-1/1-prepare.sh' from=(--from /root/backup.tar)
  WORLD_INTACT=yes build_world systemd
  fault 'curl */v1/version' answer '{"version": "v0.10.1"}'
  applied systemd/before/backup.sh@host-1
  cp -- "$(data_path host-1 plan-recovery/snapshots)"/*.tar "${WORLD}/disk/host-1/root/backup.tar"
  lose_hosts host-2 host-3
  allowed "${prepare}" "${fenced[@]}" "${from[@]}"
  assert_output --partial 'WARNING: could not verify that this machine has Control Plane v0.10.1'
  set_state host/host-1/package 0.9.0-1
  refused_with 78 'has Control Plane 0.9.0-1, but the backup has the newer v0.10.1' "${prepare}" "${fenced[@]}" "${from[@]}"
  set_state host/host-1/package 0.11.0-1
  refused_with 78 'has Control Plane 0.11.0-1, but the backup has v0.10.1' "${prepare}" "${fenced[@]}" "${from[@]}"
  assert_fix '--allow-upgrade'
  recover host-1 --yes "${fenced[@]}" "${from[@]}" --allow-upgrade
  assert_output --regexp 'WARNING: .*upgrades the data irreversibly'
  assert has_step host-1 started
}

@test "a host of an older release does not join, and one of a newer release only on request" {
  world_before "${join}"
  set_version 192.168.104.1 v0.10.0
  set_version 192.168.104.2 v0.9.3
  fails 78 'has Control Plane v0.9.3, but host-1 has the newer v0.10.0' "${join}"
  assert_not_ran '/v1/cluster/join$'
  clear_faults
  set_version 192.168.104.1 v0.10.0
  set_version 192.168.104.2 v1.0.0
  fails 78 'has Control Plane v1.0.0, but host-1 has v0.10.0' "${join}"
  assert_not_ran '/v1/cluster/join$'
  applied "${join}" --allow-upgrade
  assert_output --partial 'upgrades the data irreversibly'
}
