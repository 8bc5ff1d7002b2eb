#!/usr/bin/env bats
# The current scripts on a host whose plan-recovery/ was written by the scripts of 2a02352 in the fake world.
load ../scripts/case

unpack_state() {
  local stage="$1"
  build_world "${three}"
  tar -xzf "${BATS_TEST_DIRNAME}/../fixtures/releases/2a02352/hosts.tar.gz" -C "$(here)" \
    --strip-components=2 "${stage}/host-1"
}

@test "2a02352 finished a recovery: a new one runs, and keeps the old rollback data" {
  unpack_state finished
  local old_run
  old_run=$(run_dir host-1)
  cp -r -- "${old_run}/before" "${BATS_TEST_TMPDIR}/before"
  applied "${prepare}" "${fenced[@]}"
  applied "${restore}"
  diff -r -- "${old_run}/before" "${BATS_TEST_TMPDIR}/before"
}

@test "2a02352 stopped after phase 2: its recovery is named, and its checkpoint is not used" {
  unpack_state interrupted
  refused 78 'acme-host-1-f8fdf3b0bc76-1 belongs to an unfinished recovery' "${prepare}"
  refused 78 '01-prepare-on-host-1.sh' "${restore}"
}

@test "2a02352 saved a snapshot: it is listed as a backup, with its revision" {
  unpack_state healthy
  run_function "${three}/before/rehearse-on-host-1.sh" list_backups
  assert_line --regexp $'^4321\t[0-9]+\t.*/snapshots/20261225T090239Z.db$'
}
