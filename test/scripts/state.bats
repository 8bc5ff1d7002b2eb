#!/usr/bin/env bats
# The state of a recovery, given its record of steps and the files in its directory.
bats_require_minimum_version 1.5.0
bats_load_library bats-support
bats_load_library bats-assert

setup() {
  local library="${BATS_TEST_DIRNAME}/../../templates/functions"
  local file
  for file in "${library}"/{01-base/{data-directory,files,failures,time},05-state/{earlier/state,progress,restore-plan,run-directory,steps}}.sh; do
    # shellcheck source=/dev/null
    source "${file}"
  done
  # shellcheck disable=SC2034  # the library reads them
  HOST='a' RUN_DIR='.'
  cd "${BATS_TEST_TMPDIR}" || return
}

# bats test_tags=quick
@test "the record of steps gives the state" {
  local expected steps step number=0
  while read -r expected steps; do
    number=$((number + 1))
    mkdir "run-${number}"
    for step in ${steps}; do echo "${step} 1" >>"run-${number}/steps"; done
    assert_equal "${steps}: $(get_recovery_state "run-${number}")" "${steps}: ${expected}"
  done <<'ROWS'
none          new-machine clients client-join-b remove-start
begun         prepare
restored      prepare restore
started       rewrite started
started       start
finished      started verify
cleared       cleared joining
rejoined      cleared join
rejoined      client-restart
rolled-back   started undo
superseded    undo superseded
quorum-intact quorum-intact verify superseded
ROWS
}

# bats test_tags=quick
@test "the data that a step has moved, and the files of earlier releases, give the state too" {
  local expected files file number=0
  while read -r expected files; do
    number=$((number + 1))
    mkdir "run-${number}"
    for file in ${files}; do mkdir -p "run-${number}/${file}"; done
    assert_equal "${files}: $(get_recovery_state "run-${number}")" "${files}: ${expected}"
  done <<'ROWS'
none          snapshot.db source
begun         id
begun         before/certificates
restored      id before/etcd
restored      id 02-restore-on-a.sh.done
started       id before/etcd started
started       04-start-on-a.sh.done
begun         id 05-remove-start-on-a.sh.done 08-start-clients-on-a.sh.done
started       started 08-start-clients-on-a.sh.done 03-join-client-b-on-a.sh.done
finished      07-verify-on-a.sh.done
finished      started closed
cleared       id cleared before/etcd
rejoined      05-reattach-on-a.sh.done
rejoined      cleared 03-join-on-a.sh.done
rejoined      id 107-restart-on-a.sh.done
rejoined      cleared returned
rolling-back  id started undone
rolled-back   id started undo-on-a.sh.done
superseded    id undone superseded
quorum-intact quorum-intact 07-verify-on-a.sh.done
quorum-intact quorum-intact superseded
ROWS
}

@test "the marker files of earlier releases count as a restore plan, until there is one" {
  refute is_restored_data_current
  echo 4324 >current
  touch old-logins
  assert is_restored_data_current
  assert_equal "$(get_restore_plan_field '[.promotion.currentRevision, .steps[]]')" '[4324,"invalidate-tokens"]'
  rm current
  touch hold-promotions
  assert_equal "$(get_restore_plan_field '.promotion | [.rule, .reason]')" '["hold-all","requested"]'
  echo 4324 >current
  echo '{"promotion": {"rule": "hold-all"}}' >restore-plan.json
  refute is_restored_data_current
}

@test "a directory that an earlier release has renamed in a rollback counts as rolled back" {
  mkdir -p plan-1.undone/id
  assert_equal "$(get_recovery_state plan-1.undone)" rolled-back
}

@test "a step can be forgotten and recorded again, even if an earlier release has finished it" {
  touch 03-rewrite-on-a.sh.done
  forget_steps rewrite
  refute has_recorded_step rewrite
  record_step rewrite
  assert has_recorded_step rewrite
}

@test "a line that a power cut has torn counts as no step, and does not spoil the next line" {
  local torn
  for torn in 'start' 'start ' '\0\0\0'; do
    printf 'rewrite 1\n%b' "${torn}" >steps
    refute has_recorded_step start
    record_step started
    refute has_recorded_step start
    assert has_recorded_step started
    assert has_recorded_step rewrite
  done
}

@test "a record that cannot be read is not taken for an empty one" {
  mkdir -p plan-1/steps
  run ! get_recovery_state plan-1
}

@test "an open gate proves a start only on the recovery host" {
  mkdir -p plan-1/before/etcd joined/plan-1.ab
  echo plan-1.ab >plan-1/id
  assert_equal "$(get_recovery_state ./plan-1)" restored
  touch plan-1/source
  assert_equal "$(get_recovery_state ./plan-1)" started
}

@test "the current recovery is the one that began last, even if an earlier one is not recorded as superseded" {
  assert_equal "$(get_current_recovery_dir .)" ''
  mkdir plan-{1,2,3}
  touch plan-{1,3}/id
  echo 'superseded 1' >plan-3/steps
  touch -d yesterday plan-2/id
  assert_equal "$(get_current_recovery_dir .)" ./plan-1
}
