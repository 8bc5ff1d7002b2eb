#!/usr/bin/env bats
# Replacing a server while quorum holds, in a cluster whose databases and client hosts are not all well.
load ../scripts/case

@test "a server joins although a database cannot drop its old machine, and gets its node later" {
  WORLD_INTACT=yes build_world "${three}"
  lose_hosts host-3
  set_state failing-job yes
  recover host-1 --yes --replace host-3
  assert_ended 3
  assert_line --partial 'Not finished: app'
  assert_not_ran 'DELETE .*/v1/hosts'
  assert_line --index -1 --partial 'Log in to host-3'
  replace_machine host-3
  recover host-3 --yes --recovery-host host-1 --swarm-token-file /root/manager-token
  assert_equal "$(grep -c '|started|' "${WORLD}/state/members/old")" 3
  recovered host-1 'The recovery is finished'
  assert_line --partial 'Dropped: app:n3 on host-3'
  assert_equal "$(jq -c '[.instances[].host_id]' "${WORLD}/state/database/app.json")" '["host-1","host-2","host-3"]'
}

# bats test_tags=exhaustive
@test "a client host that may hang on the lost server is restarted before any database is updated" {
  compile_variant with-client "${three}" '.hosts += [{id: "host-4", addresses: ["192.168.104.4"], mode: "client", state: "alive"}]'
  WORLD_INTACT=yes build_world with-client
  lose_hosts host-3
  applied with-client/host-1/5-remove.sh:host-3 --quorum-intact
  assert_output --regexp 'Restart the Control Plane on host-4.*Sending the update of app'
  assert_ran 'docker service update --force .*host-4'
}

@test "on systemd, the operator is asked to restart a client host that hangs" {
  WORLD_INTACT=yes build_world systemd
  lose_hosts host-3
  set_control_plane host-4 noquorum
  pass_time 60
  refused_with 78 'the Control Plane of host-4 does not report' systemd/host-1/5-remove.sh:host-3 --quorum-intact
  assert_fix 'on host-4, run: systemctl restart pgedge-control-plane'
}
