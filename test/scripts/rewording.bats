#!/usr/bin/env bats
# No program reads prose: with every message and comment scrambled, a recovery does the same.
load case

# play_on_terminal BUNDLE_TO_RUN prints the exit statuses and the changes of an attended recovery with a promotion and a removal.
play_on_terminal() {
  local scripts="$1"
  WORLD_INTACT=1 build_world "${three}"
  in_world add_replica host-2 host-1
  lose_hosts host-2 host-3
  clear_journal
  type_on host-1 "${scripts}/recover.sh" return retire host-2 host-3 no show yes
  echo "status ${status}"
  type_on host-1 "${scripts}/recover.sh --status"
  echo "status ${status}"
  type_on host-2 "${scripts}/recover.sh" yes yes
  echo "status ${status}"
  type_on host-1 "${scripts}/recover.sh" retire host-3 yes yes yes
  echo "status ${status}"
  changes | sed -E 's/plan\.[A-Za-z0-9]{8}|[0-9a-f]{8,}|[0-9]{2,}|H4sI[A-Za-z0-9+/=]+/X/g' | sort
}

# bats test_tags=exhaustive
@test "a recovery makes the same changes when every message and comment is reworded" {
  cp -a -- "${GENERATED}/${three}" "${GENERATED}/reworded"
  rm -- "${GENERATED}/reworded/SHA256SUMS"
  (cd "${TEST_HOME}/.." && test/tools/node test/scripts/reword.ts "${GENERATED}"/reworded/{recover.sh,{host-[12],databases}/*.sh})
  play_on_terminal "${three}" >"${BATS_TEST_TMPDIR}/original"
  assert_output --partial 'The recovery is finished'
  assert_file_contains "${BATS_TEST_TMPDIR}/original" 'del /hosts/host-3'

  # The scrambled headers have no list of changes that the suite could compare these with.
  touch "${WORLD}.unrecorded"
  play_on_terminal reworded >"${BATS_TEST_TMPDIR}/reworded"
  assert_output --partial 'Gur erpbirel vf svavfurq'
  diff "${BATS_TEST_TMPDIR}"/{original,reworded}
}
