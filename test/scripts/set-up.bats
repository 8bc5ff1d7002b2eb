#!/usr/bin/env bats
# set-up.sh. test/new-user.sh runs it under a real systemd.
load case

use_bundle() {
  WORLD_INTACT=yes build_world "$1"
  mkdir -p "${WORLD}"/run/host-{1,2}/systemd/system "${WORLD}"/disk/host-{1,2}/etc/systemd/system
}

# bats test_tags=exhaustive
@test "one command installs the timers, takes a backup and rehearses, and a dry run changes nothing" {
  use_bundle "${three}"
  fingerprint >"${WORLD}/tmp/before"
  run on_machine host-2 "${GENERATED}/${three}/set-up.sh"
  assert_ended 3
  assert_unchanged "${WORLD}/tmp/before"

  run on_machine host-2 "${GENERATED}/${three}/set-up.sh" --apply
  assert_ended 0
  assert_line --partial 'host-2 is set up'
  assert_line --regexp 'Monitoring reports (OK|WARNING|CRITICAL|UNKNOWN): '
  assert_ran 'systemctl enable --now plan-acme-host-2-watch.timer'
  assert_file_contains "$(data_path host-2 plan-recovery/rehearsal)" 'result passed'
}

@test "a changed bundle installs nothing" {
  use_bundle "${three}"
  cp -r -- "${GENERATED}/${three}" "${WORLD}/disk/host-1/root/bundle"
  echo reboot >>"${WORLD}/disk/host-1/root/bundle/before/rehearse.sh"
  run on_machine host-1 /root/bundle/set-up.sh --apply
  assert_ended 78
  assert_equal "$(changes)" ''
}

# bats test_tags=exhaustive
@test "a failed rehearsal fails the set-up" {
  use_bundle "${three}"
  fault 'etcdutl snapshot restore*' fail '1 disk error'
  run on_machine host-1 "${GENERATED}/${three}/set-up.sh" --apply
  assert_failure
  refute_output --partial 'is set up'
}

@test "a pre-incident bundle uses the scripts in this server's own directory" {
  use_bundle before-the-incident
  run on_machine host-2 "${GENERATED}/before-the-incident/set-up.sh"
  assert_ended 3
  assert_line --partial 'before/install-timer.sh: dry run'
}

# bats test_tags=exhaustive
@test "the timers of a bundle with another cluster name are pointed out" {
  local disk="${WORLD}/disk/host-1"
  use_bundle "${three}"
  install -D "${GENERATED}/${three}/before/backup.sh@host-1" -t "${disk}/usr/local/lib/plan-old-host-1/before"
  install -D /dev/null "${disk}/etc/systemd/system/timers.target.wants/plan-old-host-1-snapshot.timer"
  WORLD_SHELL_ENV=(SUDO_USER=admin)
  run on_machine host-1 "${GENERATED}/${three}/set-up.sh" --apply
  assert_ended 0
  assert_line --partial 'sudo systemctl disable --now plan-old-host-1-{snapshot,rehearse,watch}.timer'
  assert_line --partial "start with: sudo bash '${GENERATED}/${three}'/triage.sh"
}

# bats test_tags=exhaustive
@test "a quick revival is offered until it has been accepted" {
  use_bundle "${three}"
  run on_machine host-1 "${GENERATED}/${three}/set-up.sh"
  assert_line --partial 'set-up.sh --apply --quick-revival'
  run on_machine host-1 "${GENERATED}/${three}/set-up.sh" --apply
  assert_line --partial 'set-up.sh --apply --quick-revival'
  assert_not_ran 'docker swarm update'
  run on_machine host-1 "${GENERATED}/${three}/set-up.sh" --apply --quick-revival
  assert_ended 0
  assert_ran 'docker swarm update --snapshot-interval 5'
  refute_output --partial 'longer than necessary'
}

# bats test_tags=exhaustive
@test "a quick revival on a Swarm worker says that it has no effect" {
  use_bundle "${three}"
  set_state host/host-2/swarm worker
  run on_machine host-2 "${GENERATED}/${three}/set-up.sh" --apply --quick-revival
  assert_line --partial '--quick-revival has no effect on host-2'
  assert_not_ran 'docker swarm update'
}

@test "a quick revival on a client host says that it has no effect" {
  use_bundle "${five}"
  run on_machine eu-worker-1 "${GENERATED}/${five}/set-up.sh" --quick-revival
  assert_ended 0
  assert_line --partial '--quick-revival has no effect on a client host'
}
