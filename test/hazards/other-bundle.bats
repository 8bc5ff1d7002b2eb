#!/usr/bin/env bats
# A script that cannot do its job says so: it belongs to another bundle, is cut short, or does not know the recovery host.
load ../scripts/case

other='before-the-incident'

# bats test_tags=exhaustive
@test "the scripts of another bundle name the bundle that began the recovery" {
  local digest host
  world_after "${start}"
  digest=$(jq -r '.runDigest[:12]' "${plan}")
  assert grep -qF "${digest}" "${GENERATED}/${three}/recover.sh"
  refused_with 78 'was begun with another bundle' "${other}/rollback.sh@host-1" --drop-writes-since-restore
  assert_fix "whose recover.sh contains ${digest}"
  bundle="${other}"
  for host in host-1 host-2; do
    recover "${host}" --yes
    assert_ended 78
    assert_line --index -1 --partial "another bundle. On ${host}, use the bundle whose recover.sh contains ${digest}"
  done
  refused 78 'was not restored with this bundle' "${other}/host-2/6-reattach.sh"
  assert_fix "whose recover.sh contains ${digest}"
}

@test "a new machine that could join through several servers does not guess the recovery host" {
  WORLD_INTACT=yes build_world "${other}"
  replace_machine host-3
  recover host-3 --yes
  assert_refuses 64 'could not tell which host leads the recovery'
  rm -- "${WORLD}/state/record/host-3"
  clear_journal
  recover host-3 --yes
  assert_refuses 64 'could not tell which host leads the recovery'
  assert_fix 'add --recovery-host HOST'
  assert_equal "$(changes)" ''
}

@test "a script that is cut short fails, even if the cut is in its header" {
  local script length size cut="${BATS_TEST_TMPDIR}/cut.sh"
  for script in "${GENERATED}/${three}"/{*.sh,before/watch.sh,host-1/2-restore.sh}; do
    size=$(wc -c <"${script}")
    for length in 1024 4096 $((size / 2)) $((size - 6)); do
      head -c "${length}" -- "${script}" >"${cut}"
      run bash "${cut}"
      assert_failure
      assert_output --regexp '^(Copy this file again unchanged|ERROR: this file is incomplete)'
    done
  done
}

@test "an empty machine leaves the recovery to a server whose etcd is running" {
  build_world "${other}"
  replace_machine host-2
  recover host-2 --status
  assert_ended 75
  assert_output --partial 'Next: on host-1, run bash recover.sh'
  refute_output --partial 'The recovery host is'
}

@test "a decision about a database is refused on another host than the recovery host" {
  WORLD_INTACT=yes build_world "${other}"
  recover host-2 --yes --recovery-host host-1 --accept 1180237e
  assert_refuses 64 '--accept works only on the recovery host'
}
