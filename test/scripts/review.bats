#!/usr/bin/env bats
# review.sh on a compiled bundle, and on copies of it with one thing changed.

setup_file() {
  cd "${BATS_TEST_DIRNAME}/../.."
  test/tools/node compiler/cli.ts compile generated/three-servers-two-lost/inventory.json \
    --out "${BATS_FILE_TMPDIR}/bundle" --no-lint
}

setup() {
  bats_load_library bats-support
  bats_load_library bats-assert
  bundle="${BATS_TEST_TMPDIR}/it's a \$bundle"
  cp -r -- "${BATS_FILE_TMPDIR}/bundle" "${bundle}"
}

# sum_again: as a person would who wants to hide a change.
sum_again() {
  # shellcheck disable=SC2094  # find leaves it out
  (cd "${bundle}" && find . -type f ! -name SHA256SUMS -printf '%P\n' | sort | xargs sha256sum >SHA256SUMS)
}

@test "a bundle as it was compiled, from any directory; nothing is written" {
  find "${bundle}" | sort >"${BATS_TEST_TMPDIR}/before"
  cd /
  run bash "${bundle}/review.sh"
  assert_success
  assert_line --partial "$(sha256sum <"${bundle}/SHA256SUMS" | cut -d ' ' -f 1)"
  assert_line --partial 'All checksums match.'
  refute_line --partial 'DIFFERS'
  find "${bundle}" | sort | diff "${BATS_TEST_TMPDIR}/before" -
}

@test "a changed file; and a changed function or runtime, even with updated checksums" {
  local script
  for script in host-1/1-prepare.sh host-1/8-verify.sh; do
    sed -i 's/^die() {$/&\n  :/; s/^step() {$/&\n  :/' "${bundle}/${script}"
  done
  run bash "${bundle}/review.sh"
  assert_failure 1
  assert_line 'DIFFERS: SHA256SUMS, host-1/1-prepare.sh: FAILED, host-1/8-verify.sh: FAILED'
  sum_again
  run bash "${bundle}/review.sh"
  assert_failure 1
  assert_line --partial 'function die differs from its other copies'
  assert_line --partial 'function step differs from its other copies'
  refute_line --partial 'FAILED'
}

@test "a missing file, a link, and one that is not of the bundle, with any name" {
  rm -- "${bundle}/host-1/4-start.sh"
  mv -- "${bundle}/RUNBOOK.md" "${BATS_TEST_TMPDIR}/"
  ln -s "${BATS_TEST_TMPDIR}/RUNBOOK.md" "${bundle}/RUNBOOK.md"
  touch -- "${bundle}/.hidden" "${bundle}/-rf" "${bundle}/"$'\e[31m' "${bundle}/x]y" "${bundle}/host-1/extra.sh"
  run bash "${bundle}/review.sh"
  assert_failure 1
  assert_line 'DIFFERS: host-1/4-start.sh, missing or not a regular file'
  assert_line 'DIFFERS: RUNBOOK.md, missing or not a regular file'
  for name in .hidden -rf "\$'\\E[31m'" 'x\]y' host-1/extra.sh; do
    assert_line "DIFFERS: ${name}, not part of this bundle; remove it"
  done
}

@test "the archive of one host: scripts of others may be missing, its own may not" {
  find "${bundle}" -name '[1-8]-*.sh' ! -path '*/host-2/*' -delete
  touch "${bundle}/SHA256SUMS.sig"
  run bash "${bundle}/review.sh"
  assert_success
  assert_line --regexp '^Not included, because they run on host-1: [0-9]+ scripts$'
  rm -- "${bundle}/host-2/6-reattach.sh"
  run bash "${bundle}/review.sh"
  assert_failure 1
  assert_line 'DIFFERS: host-2/6-reattach.sh, missing or not a regular file'
}

@test "it could not run: 2" {
  run bash "${bundle}/review.sh" --help
  assert_success
  run bash "${bundle}/review.sh" --fix
  assert_failure 2
  sed 's/$/\r/' "${bundle}/review.sh" >"${bundle}/copy"
  run bash "${bundle}/copy"
  assert_failure 2
  assert_line 'ERROR: this file has Windows line endings'
  printf '%064d  ../a\n' 0 >>"${bundle}/SHA256SUMS"
  run bash "${bundle}/review.sh"
  assert_failure 1
  assert_line --partial 'DIFFERS: SHA256SUMS, line'
  rm -- "${bundle}/SHA256SUMS"
  run bash "${bundle}/review.sh"
  assert_failure 2
}
