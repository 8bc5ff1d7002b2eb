#!/usr/bin/env bats
# The check writes a plan, the operator confirms or saves it, and phases 1 to 4 apply exactly that one.
load case

check="${three}/check.sh@host-1"
saved='/root/restore.json'

# The primary of app:n1 was on host-2, and its replica is on host-1.
lose_primary() {
  WORLD_INTACT=1 build_world "${three}"
  in_world add_replica host-2 host-1
  lose_hosts host-2 host-3
}

save_plan() {
  plan_file="${WORLD}/disk/host-1${saved}"
  rm -f -- "${plan_file}"
  allowed "${prepare}" --save-plan "${saved}" "$@"
}

# edit_plan FILTER changes the saved plan, and gives it a valid checksum.
edit_plan() {
  local edited checksum
  edited=$(jq -cS "$1 | del(.checksum)" "${plan_file}")
  checksum=$(sha256sum <<<"${edited}")
  jq --arg checksum "${checksum%% *}" '.checksum = $checksum' <<<"${edited}" >"${plan_file}"
}

# bats test_tags=quick
@test "the check shows the plan, prints it as JSON, and changes nothing" {
  lose_primary
  pass_time 60 # for Patroni to notice
  fingerprint >"${WORLD}/tmp/before"
  clear_journal
  allowed "${check}" --no-partition
  assert_line --regexp '^  app:n1 +gets a primary on host-1 if that replica has caught up'
  assert_line --partial 'Cannot be undone: every container on host-1 restarts'
  on_machine host-1 "${GENERATED}/${check%@*}" --json >"${BATS_TEST_TMPDIR}/plan" 2>/dev/null || true
  assert_equal "$(jq -r '.promotion.reason' "${BATS_TEST_TMPDIR}/plan")" partition
  assert_equal "$(changes)" ''
  assert_unchanged "${WORLD}/tmp/before"
  run_script "${check}" --apply
  assert_refuses 64 'unknown option --apply'
}

# bats test_tags=exhaustive
@test "an unattended run saves a plan, and another applies it without the options that made it" {
  lose_primary
  clear_journal
  recover host-1 --save-plan "${saved}" --no-partition
  assert_ended 3
  assert_line --index -1 --partial "bash recover.sh --yes --plan ${saved} --fenced host-2,host-3"
  assert_equal "$(changes)" ''
  recovered host-1 'Next: host-3/6-reattach.sh' --plan "${saved}" "${fenced[@]}"
  assert_output --partial 'Promoting app-n1-host1'
  cmp -- "${WORLD}/disk/host-1${saved}" "$(run_dir host-1)/restore-plan.json"
  assert_file_contains "$(here plan-recovery/log)" '"subject":"app:n1","effect":"is-promoted-if-caught-up"'
}

# bats test_tags=exhaustive
@test "the same command continues after phase 1 has applied the saved plan" {
  lose_primary
  save_plan
  applied "${prepare}" --plan "${saved}" "${fenced[@]}"
  recovered host-1 'Next: host-2/6-reattach.sh' --plan "${saved}" "${fenced[@]}"
  refute_output --partial 'Promoting'
}

@test "a saved plan never confirms fencing" {
  lose_primary
  save_plan "${fenced[@]}"
  refused_with 78 'host-2 is not confirmed as fenced' "${prepare}" --plan "${saved}"
}

@test "a plan that is damaged, edited, or meant for another host or bundle is refused" {
  lose_primary
  save_plan
  local original
  original=$(<"${plan_file}")
  refused_with 78 'does not exist' "${prepare}" --plan /root/other.json "${fenced[@]}"
  for damaged in '' '[]' 'null' "${original:0:500}" "${original}${original}" "${original/hold-all/keep-primaries}"; do
    printf '%s' "${damaged}" >"${plan_file}"
    refused_with 78 'is damaged, has been edited, or is not a restore plan' "${prepare}" --plan "${saved}" "${fenced[@]}"
  done
  echo "${original}" >"${plan_file}"
  edit_plan '.facts.bundle = "acme-host-1-000000000000"'
  refused_with 78 'was made with another bundle' "${prepare}" --plan "${saved}" "${fenced[@]}"
  edit_plan '.facts.host = "host-2"'
  refused_with 78 'is a restore plan for host-2, not host-1' "${prepare}" --plan "${saved}" "${fenced[@]}"
}

# bats test_tags=exhaustive
@test "a plan is accepted after a mail program or an editor has reformatted it" {
  lose_primary
  save_plan
  jq --sort-keys --tab . "${plan_file}" | sed 's/$/\r/; 1s/^/\xef\xbb\xbf/' >"${plan_file}.new"
  mv -- "${plan_file}.new" "${plan_file}"
  applied "${prepare}" --plan "${saved}" "${fenced[@]}"
  applied "${restore}"
}

# bats test_tags=exhaustive
@test "a plan expires after an hour, and with a reboot" {
  lose_primary
  save_plan
  pass_time 3600
  refused_with 78 'the restore plan has expired' "${prepare}" --plan "${saved}" "${fenced[@]}"
  save_plan
  reboot_host host-1
  refused_with 78 'this machine has rebooted since the check' "${prepare}" --plan "${saved}" "${fenced[@]}"
}

# bats test_tags=exhaustive
@test "no option changes a saved plan" {
  lose_primary
  save_plan
  refused_with 64 '--no-partition differs from the plan' "${prepare}" --plan "${saved}" "${fenced[@]}" --no-partition
  refused_with 64 '--also differs from the plan' "${prepare}" --plan "${saved}" "${fenced[@]}" --also host-2
  refused_with 64 '--save-plan only saves a plan' "${prepare}" --save-plan "${saved}"
  applied "${prepare}" --plan "${saved}" "${fenced[@]}"
  refused_with 64 '--also differs from the plan' "${prepare}" --plan "${saved}" --also host-2
  local option
  for option in --also --replace --retire --return --reattach; do
    recover host-1 --yes --plan "${saved}" "${option}" host-2
    assert_refuses 64 "${option} cannot change a saved plan"
  done
}

# bats test_tags=exhaustive
@test "a run with a saved plan ends after phase 4, even if the inventory has given hosts up" {
  compile_variant retired "${three}" '.hosts[1:][].state = "retired"'
  build_world retired
  recover host-1 --save-plan "${saved}"
  recover host-1 --yes --plan "${saved}" "${fenced[@]}"
  assert_ended 3
  assert_line --index -1 --partial 'A restore plan covers only phases 1 to 4. Next: host-1/5-remove.sh'
  assert_not_ran 'DELETE'
  recover host-1 --save-plan "${saved}.2"
  assert_refuses 78 'No restore plan was saved'
}

# bats test_tags=exhaustive
@test "a saved plan that can no longer be finished leads to a new one" {
  lose_primary
  save_plan
  applied "${prepare}" --plan "${saved}" "${fenced[@]}"
  reboot_host host-1
  recover host-1 --yes --plan "${saved}" "${fenced[@]}"
  assert_refuses 78 'this machine has rebooted since phase 1'
  assert_fix 'save a new plan with --save-plan FILE'
  recover host-1 --save-plan "${saved}"
  assert_refuses 64 "${saved} exists already"
  recover host-1 --save-plan "${saved}.2"
  recovered host-1 'Next: host-2/6-reattach.sh' --plan "${saved}.2" "${fenced[@]}"
}

@test "saving a plan overwrites no other file, and keeps the evidence of a partition" {
  lose_primary
  echo precious >"${WORLD}/disk/host-1/root/backup"
  recover host-1 --save-plan /root/backup
  assert_refuses 64 '/root/backup exists already'
  recover host-1 --save-plan /nowhere/plan
  assert_refuses 64 'cannot create /nowhere/plan'
  set_control_plane host-2 intact
  recover host-1 --save-plan "${saved}" --no-partition
  assert_refuses 78 'host-2 has a leader'
  lose_hosts host-2
  save_plan --no-partition
  assert_equal "$(jq -r .promotion.reason "${plan_file}") $(stat -c %a "${plan_file}")" 'leader-seen 600'
}

@test "a saved plan is refused if a fact has changed, even by one slow answer" {
  lose_primary
  save_plan --no-partition
  fault 'curl *192.168.104.1:2379/health*' hang '' 1
  refused_with 75 'this has changed since the restore plan was made' "${prepare}" --plan "${saved}" "${fenced[@]}"
  compile_seven
  build_world seven
  allowed seven/host-1/1-prepare.sh --save-plan "${saved}"
  lose_hosts host-3
  refused_with 75 'host-3 was running at revision' seven/host-1/1-prepare.sh --plan "${saved}" --fenced host-3,host-4,host-5,host-6,host-7
}

@test "one slow answer during the check holds the node, and nothing is promoted that the screen did not show" {
  lose_primary
  save_plan
  fault 'curl *192.168.104.1:2379/health*' hang '' 1
  save_plan --no-partition
  assert_output --partial 'is read-only until it can be compared with host-2'
  assert_equal "$(jq -r '.promotion.rule' "${plan_file}")" hold-all
}

@test "phases 2 to 4 refuse a stored plan that has been edited or replaced" {
  world_before "${restore}"
  plan_file="$(run_dir host-1)/restore-plan.json"
  edit_plan '.promotion.rule = "keep-primaries"'
  refused 78 'phase 1 has not finished' "${restore}"
  sed -i 's/keep-primaries/hold-all/' "${plan_file}"
  refused 78 'is damaged' "${restore}"
  applied "${prepare}" "${fenced[@]}"
  applied "${restore}"
}

# bats test_tags=exhaustive
@test "the usual recovery needs no script in rare/, and those run only as a step of a phase" {
  local name
  lose_primary
  for name in from-backup new-swarm new-address; do
    refused_with 64 'do not run this script directly' "${three}/rare/${name}.sh@host-1"
  done
  recovered host-1 'Next: host-2/6-reattach.sh' "${fenced[@]}"
  refute_output --partial 'rare/'
}

# bats test_tags=exhaustive
@test "the same command continues an interrupted phase 4, but only with an intact plan" {
  lose_primary
  save_plan --no-partition
  fault 'etcdctl*put plan-recovery *' fail '1 refused'
  recover host-1 --yes --plan "${saved}" "${fenced[@]}"
  assert_failure
  clear_faults
  clear_journal
  recover host-1 --yes --plan /root/missing.json "${fenced[@]}"
  assert_ended 78
  assert_equal "$(changes)" ''
  recover host-1 --yes --plan "${saved}" "${fenced[@]}"
  assert_ended 0
  assert_line --partial 'Promoting app-n1-host1'
}

# bats test_tags=exhaustive
@test "a saved plan does not force a new Swarm cluster if the Swarm loses its leader later" {
  build_world "${three}"
  save_plan
  recover host-1 --yes --plan "${saved}" "${fenced[@]}"
  switch_on host-2
  pass_time 30
  switch_off host-2
  clear_journal
  recover host-1 --yes --plan "${saved}" "${fenced[@]}"
  assert_ended 3
  assert_line --index -1 --partial 'which the saved plan does not cover'
  assert_equal "$(changes)" ''
}

@test "a new plan replaces an earlier one that has been reformatted" {
  lose_primary
  save_plan
  jq -c . "${plan_file}" >"${BATS_TEST_TMPDIR}/compact"
  cp "${BATS_TEST_TMPDIR}/compact" "${plan_file}"
  save_plan --no-partition
  assert_equal "$(jq -r .promotion.rule "${plan_file}")" keep-primaries
}
