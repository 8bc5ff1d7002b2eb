#!/usr/bin/env bats
# A server's timers and start guard are files on its disk, so the machine that replaces it has none.
load ../scripts/case

list_units() { find "${WORLD}/disk/$1/etc/systemd/system" -path '*plan*' -type f -printf '%P\n' | sort; }

# Builds a cluster on systemd, sets host-3 up, and gives its name to an empty machine.
replace_server_that_was_set_up() {
  compile_variant plain "${three}" '.orchestrator = "systemd" | del(.swarm)'
  WORLD_INTACT=1 build_world plain
  applied plain/before/install-timer.sh@host-3
  units=$(list_units host-3)
  replace_machine host-3
  recovered host-1 'Log in to host-3' --replace host-3
}

# bats test_tags=exhaustive
@test "a new server gets the timers and the start guard that the old one had, and takes a backup" {
  replace_server_that_was_set_up
  recovered host-3 'Log in to host-1'
  assert_line --partial 'Done: joined the new host-3, set up its backups and monitoring'
  assert_equal "$(list_units host-3)" "${units}"
  assert compgen -G "$(data_path host-3 plan-recovery/snapshots)/*.tar"
  recovered host-1 'The recovery is finished'
}

# bats test_tags=exhaustive
@test "no host calls the recovery finished while a new server could not be set up" {
  replace_server_that_was_set_up
  fault 'systemctl enable --now plan-*' fail '1 Failed to enable unit' 1
  recover host-3 --yes
  assert_ended 3
  assert_line --partial 'setting up host-3'
  recovered host-1 'Log in to host-3'
  assert_line --partial 'The new host-3 still lacks its backups and monitoring'
  recovered host-3 'The recovery is finished'
  assert_equal "$(list_units host-3)" "${units}"
}

# bats test_tags=exhaustive
@test "a server that never had timers gets none, but a reminder" {
  build_world "${three}"
  recovered host-1 'Log in to host-2' "${fenced[@]}" --replace host-3
  recovered host-2 'Log in to host-1'
  recovered host-1 'Log in to host-3' --replace host-3
  replace_machine host-3
  recovered host-3 'Log in to host-1' --swarm-token-file /root/manager-token
  assert_line --partial 'host-3 has no timers for backups and monitoring'
}
