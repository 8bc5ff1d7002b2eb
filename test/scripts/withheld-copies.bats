#!/usr/bin/env bats
# A plan whose target would get backups unencrypted, as earlier releases accepted.
load case

# bats test_tags=exhaustive
@test "a backup that may not leave the host is saved there, and the script says so" {
  jq '.before = {rsync: "vault:acme/"}' "${GENERATED}/${three}/inventory.json" >"${BATS_TEST_TMPDIR}/inventory.json"
  (cd "${TEST_HOME}/.." && test/tools/node test/scripts/emit-stored.ts "${BATS_TEST_TMPDIR}/inventory.json" "${GENERATED}/withheld")
  WORLD_INTACT=yes build_world withheld
  fails 78 'the backup is saved on this host, but off-host copies' withheld/before/backup.sh@host-1
  assert_not_ran ' rsync '
  assert [ -s "$(here plan-recovery/snapshots)"/*.tar ]
  assert [ ! -e "$(here plan-recovery/off-host-copy)" ]
}
