#!/usr/bin/env bats
# What an operator reads: dry runs, progress, failures and the log.
load case

@test "a dry run lists the steps with real values, and what cannot be undone" {
  build_world "${three}"
  allowed "${prepare}" "${fenced[@]}"
  assert_output --partial "snapshot of /${data}/etcd"
  assert_output --partial 'Stop control-plane_host-1'
  assert_line --partial 'Cannot be undone: every container on host-1 restarts'
  refute_output --regexp '\$[{(]|run: '
}

@test "commands are in the log, and on the terminal only with --verbose" {
  world_before_full_restore
  applied "${restore}"
  refute_output --partial etcdutl
  assert [ "${#lines[@]}" -le 5 ]
  assert_file_contains "$(here plan-recovery/log)" 'etcdutl snapshot restore'
  applied "${rewrite}" --verbose
  assert_output --partial 'run: etcd --data-dir'
}

@test "a failure names the command, shows its output, and gives the command to run next" {
  world_before_full_restore
  fault 'etcdutl snapshot restore*' fail '3 Error: input/output error'
  fails 1 'Error: input/output error' "${restore}"
  assert_line --regexp 'ERROR: .*status 3: .*etcdutl snapshot restore plan-recovery/acme-host-1-'
  assert_equal "$(grep -c ERROR <<<"${output}")" 1
  assert_fix "bash ${GENERATED}/${restore} --apply"
  assert_file_contains "$(here plan-recovery/log)" '{"event":"end","status":"1"'
}

# bats test_tags=exhaustive
@test "only a run that passes its checks with --apply records events" {
  local log
  build_world "${three}"
  allowed "${prepare}" "${fenced[@]}"
  log=$(here plan-recovery/log)
  assert [ ! -e "${log}" ]
  applied "${prepare}" "${fenced[@]}"
  run jq -sr '"\(.[0] | [.event, .user, (.recovery | test("^acme-host-1-.*-1$"))])", "\(.[-1] | [.event, .status, .changes])",
    (.[] | select(.event | IN("fenced", "loss")).event)' < <(sed -n 's/^[^{]*  prepare@host-1:  //p' "${log}")
  assert_line --index 0 '["start","root",true]'
  assert_line --index 1 "[\"end\",\"0\",\"$(grep -c '  run: ' "${log}")\"]"
  assert_line fenced
  assert_line loss
}

@test "a failure in a preflight check is reported once, with what it could not read" {
  build_world "${three}"
  fault 'stat -f -c *' fail '1 stat: Input/output error'
  refused 1 'could not read an answer for get_free_space' "${prepare}"
  assert_equal "$(grep -c ERROR <<<"${output}")" 1
}

@test "a tool that fails with one of the scripts' own exit statuses is still reported" {
  world_before_full_restore
  fault 'etcdutl snapshot restore*' fail '77 Error: permission denied'
  fails 1 'Error: permission denied' "${restore}"
}

@test "--help describes the script, and contacts nothing" {
  build_world "${three}"
  run_script "${restore}" --help
  assert_ended 0
  assert_line --partial 'host-1/2-restore.sh: '
  assert_line --partial 'Exit status: '
  refute_line --partial 'shellcheck'
  assert_not_ran '(docker|curl|etcd)'
}

@test "an etcd request that times out is named, and counts as a temporary failure" {
  world_before "${verify}"
  fault 'curl */members' fail 7
  fault 'etcdctl *member list' hang
  refused 75 'etcdctl member list failed' "${verify}"
}
