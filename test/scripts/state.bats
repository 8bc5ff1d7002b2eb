#!/usr/bin/env bats
# The state of a recovery, given the files in its directory. The manual has the same table.
bats_require_minimum_version 1.5.0
bats_load_library bats-support
bats_load_library bats-assert

setup() {
  local library="${BATS_TEST_DIRNAME}/../../templates/functions"
  # shellcheck source=templates/functions/01-base/data-directory.sh
  source "${library}/01-base/data-directory.sh"
  # shellcheck source=templates/functions/05-state/progress.sh
  source "${library}/05-state/progress.sh"
  HOST='a'
  cd "${BATS_TEST_TMPDIR}" || return
}

# bats test_tags=quick
@test "any one trace of a stage proves it" {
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
restored      id restore.a.done
restored      id 02-restore-on-a.sh.done
started       id before/etcd started
started       start.a.done
started       04-start-on-a.sh.done
begun         id clients.a.done client-join.b.done remove.start.done 05-remove-start-on-a.sh.done
started       started 08-start-clients-on-a.sh.done 03-join-client-b-on-a.sh.done
finished      verify.a.done
finished      07-verify-on-a.sh.done
finished      started closed
cleared       id cleared before/etcd
rejoined      client-restart.a.done
rejoined      05-reattach-on-a.sh.done
rejoined      cleared 03-join-on-a.sh.done
rejoined      id 107-restart-on-a.sh.done
rejoined      cleared returned
rolling-back  id started undone
rolled-back   id started undo.a.done
rolled-back   id started undo-on-a.sh.done
superseded    id undone superseded
quorum-intact quorum-intact 07-verify-on-a.sh.done
quorum-intact quorum-intact superseded
ROWS
}

@test "an open gate proves a start only on the recovery host" {
  mkdir -p plan-1/before/etcd joined/plan-1.ab
  echo plan-1.ab >plan-1/id
  assert_equal "$(get_recovery_state ./plan-1)" restored
  touch plan-1/source
  assert_equal "$(get_recovery_state ./plan-1)" started
}

@test "the current recovery is the one that began last, even if an earlier one has lost its marker" {
  assert_equal "$(get_current_recovery_dir .)" ''
  mkdir plan-{1,2,3}
  touch plan-{1,3}/id plan-3/superseded
  touch -d yesterday plan-2/id
  assert_equal "$(get_current_recovery_dir .)" ./plan-1
}
