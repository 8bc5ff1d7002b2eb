#!/usr/bin/env bats
# Scripts that are run too early, too late or again.
load ../scripts/case

# bats test_tags=quick
@test "phases 2 to 4 name the script to run first" {
  build_world "${three}"
  for script in 2-restore 3-rewrite 4-start; do
    refused 78 'run host-1/1-prepare.sh first' "${three}/host-1/${script}.sh"
  done
  world_after "${prepare}"
  refused 78 'host-1/2-restore.sh has not finished' "${rewrite}"
  refused 78 'host-1/3-rewrite.sh has not finished' "${start}"
}

@test "later scripts wait for phase 4" {
  build_world "${three}"
  set_control_plane host-2 off
  refused 75 'etcd at https://192.168.104.1:2379 does not answer' "${reattach}"
  assert_fix 'finish phases 1 to 4 first'
  refused 75 'does not answer' "${verify}"
  refused 75 'does not answer' "${remove}"
  stop_container host-1
  refused 75 'does not answer' "${reattach}"
  assert_not_ran etcdctl
}

# bats test_tags=exhaustive
@test "phases 2 and 3 stop nothing after an interrupted phase 4" {
  local script
  world_before "${start}"
  killed_at 'etcdctl *put plan-recovery*' "${start}"
  clear_journal
  for script in "${restore}" "${rewrite}"; do
    run_script "${script}" --apply
    assert_ended 0
    assert_output --partial 'Already done. Next: '
  done
  assert_equal "$(changes)" ''
  applied "${start}"
}

@test "another bundle can take over after a rollback" {
  local new='before-the-incident/host-1/1-prepare.sh'
  world_before "${rewrite}"
  refused_with 78 'belongs to an unfinished recovery' "${new}" --fenced host-2,host-3
  applied "${three}/rollback.sh@host-1"
  applied "${new}" --fenced host-2,host-3
  refused 78 'phase 1 was run from another bundle' "${restore}"
}

# bats test_tags=exhaustive
@test "the plan expires after an hour or a reboot, and phase 1 renews it" {
  world_before "${restore}"
  printf '105000.00 500.00\n' >"${WORLD}/uptime"
  refused 78 'phase 1 ran more than an hour ago' "${restore}"
  printf '100500.00 500.00\n' >"${WORLD}/uptime"
  printf '00000000-0000-4000-8000-000000000002\n' >"${WORLD}/boot"
  refused 78 'this machine has rebooted since phase 1' "${restore}"
  applied "${prepare}" "${fenced[@]}"
  applied "${restore}"
}

# bats test_tags=exhaustive
@test "running phase 1 again keeps the work of phases 2 and 3" {
  world_before "${start}"
  clear_journal
  applied "${prepare}" "${fenced[@]}"
  assert_not_ran 'etcd .*--force-new-cluster'
  applied "${start}"
  assert_equal "$(members_now | cut -d '|' -f 2)" 'host-1'
}

@test "phase 1 refuses if someone has started the service on the restored data" {
  world_after "${restore}"
  set_state host/host-1/container c0ffee9
  refused 78 'was started before phase 4' "${prepare}"
}
