#!/usr/bin/env bats
# The current scripts on a host whose plan-recovery/ was written by the scripts of an earlier release.
load ../scripts/case

unpack_state() {
  local stage="$1" release="${2:-2a02352}"
  build_world "${three}"
  tar -xzf "${BATS_TEST_DIRNAME}/../fixtures/releases/${release}/hosts.tar.gz" -C "$(here)" \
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

@test "2a02352 stopped after phase 2: its recovery is named, and its preflight record is not used" {
  unpack_state interrupted
  refused 78 'acme-host-1-f8fdf3b0bc76-1 belongs to an unfinished recovery' "${prepare}"
  refused 78 'host-1/1-prepare.sh' "${restore}"
}

@test "2a02352 saved a snapshot: it is listed as a backup, with its revision" {
  unpack_state healthy
  run_function "${three}/before/rehearse.sh@host-1" list_backups
  assert_line --regexp $'^4321\t[0-9]+\t.*/snapshots/20261225T090239Z.db$'
}

# ---- ddcce66: its own scripts run first, so that the Swarm, the preflight record and the certificates are theirs too.

setup_file() {
  local release
  for release in ddcce66 cb1fd744 ce12268c 6f16a8ba 1d5b397a d15c931b f74532f1 e8252dce 9f58b60d; do
    mkdir "${GENERATED}/${release}"
    node -e 'process.stdin.pipe(zlib.createBrotliDecompress()).pipe(process.stdout)' \
      <"${BATS_TEST_DIRNAME}/../fixtures/releases/${release}/bundles.tar.br" | tar -x -C "${GENERATED}/${release}" "${three}"
  done
}

# apply_released RELEASE HOST SCRIPT [OPTION...] applies a script of that release's bundle.
apply_released() {
  switch_on "$2"
  run on_machine "$2" "${GENERATED}/$1/${three}/$3" --apply "${@:4}"
  assert_ended 0
  settle
}

# world_after_release RELEASE JOB builds the world in which that release has applied its scripts up to that job.
world_after_release() {
  build_world "${three}"
  cache_world play_release "$@"
}

play_release() {
  local release="$1" last="$2" script next
  if [[ -d "${GENERATED}/${release}/${three}/host-1" ]]; then
    play_release_with_host_folders "$@"
    return
  fi
  apply_released "${release}" host-1 01-prepare-on-host-1.sh "${fenced[@]}"
  script='01-prepare-on-host-1'
  for next in 02-restore-on-host-1 03-rewrite-on-host-1 04-start-on-host-1 05-reattach-on-host-2; do
    if [[ "${script}" == *"-${last}-"* ]]; then return; fi
    script="${next}"
    apply_released "${release}" "${script#*-on-}" "${script}.sh"
  done
}

play_release_with_host_folders() {
  local release="$1" last="$2" script
  apply_released "${release}" host-1 host-1/1-prepare.sh "${fenced[@]}"
  if [[ "${last}" == prepare ]]; then return; fi
  for script in host-1/{2-restore,3-rewrite,4-start} host-2/6-reattach; do
    apply_released "${release}" "${script%/*}" "${script}.sh"
    if [[ "${script}" == *"-${last}" ]]; then return; fi
  done
}

# bats test_tags=exhaustive
@test "ddcce66 stopped after phase 1, 2 or 3: the current scripts continue the same recovery" {
  local job
  for job in prepare restore rewrite; do
    world_after_release ddcce66 "${job}"
    recovered host-1 'Next: host-2/6-reattach.sh' "${fenced[@]}"
    assert [ ! -e "$(run_dir host-1 2)" ]
  done
}

# bats test_tags=exhaustive
@test "ddcce66 brought one server back: the current scripts finish the recovery" {
  world_after_release ddcce66 reattach
  recovered host-3 'Next: host-1/8-verify.sh'
  recovered host-1 'The recovery is finished'
  assert_voters host-1 host-2 host-3
}

# bats test_tags=exhaustive
@test "ddcce66 stopped after phase 2: the current scripts roll it back" {
  build_world "${three}"
  save_data_tree host-1
  play_release ddcce66 restore
  applied "${undo}"
  assert_same_data_tree host-1
}

@test "ddcce66 took a backup: it restores the cluster on a new machine" {
  WORLD_INTACT=yes build_world "${three}"
  apply_released ddcce66 host-1 before/snapshot-on-host-1.sh
  cp -- "$(here plan-recovery/snapshots)"/*.tar "${BATS_TEST_TMPDIR}/backup.tar"
  lose_hosts host-2 host-3
  replace_machine host-1
  cp -- "${BATS_TEST_TMPDIR}/backup.tar" "${WORLD}/disk/host-1/root/"
  recovered host-1 'Log in to host-2' "${fenced[@]}" --from root/backup.tar
}

@test "ddcce66 left a backup/1 archive: it is listed with its revision" {
  unpack_state healthy ddcce66
  run_function "${three}/before/rehearse.sh@host-1" list_backups
  assert_line --regexp $'^4321\t[0-9]+\t.*/snapshots/acme-host-1-20261226T044948Z-1.tar$'
}

@test "ddcce66 left an unfinished recovery with another inventory: it is named, and nothing changes" {
  unpack_state interrupted ddcce66
  mv -- "$(run_dir host-1)" "$(here plan-recovery/acme-host-1-0123456789ab-1)"
  sed -i 's/^[^.]*/acme-host-1-0123456789ab-1/' "$(here plan-recovery/acme-host-1-0123456789ab-1/id)"
  refused 78 'acme-host-1-0123456789ab-1 belongs to an unfinished recovery' "${prepare}"
}

# ---- cb1fd744 and later

# finish_after RELEASE JOB HOST...: that release has applied the script of that job, and recover.sh continues on these hosts.
finish_after() {
  local host
  world_after_release "$1" "$2"
  for host in "${@:3}"; do recovered "${host}" 'Log in to' "${fenced[@]}"; done
  recovered host-1 'The recovery is finished'
  assert_voters host-1 host-2 host-3
  assert [ ! -e "$(run_dir host-1 2)" ]
}

# bats test_tags=exhaustive
@test "cb1fd744 stopped after phase 2: the current scripts finish the same recovery" {
  finish_after cb1fd744 restore host-1 host-2 host-3
}

@test "9f58b60d stopped after phase 2: the current scripts finish the same recovery" {
  finish_after 9f58b60d restore host-1 host-2 host-3
}

# bats test_tags=exhaustive
@test "9f58b60d stopped after any other script: the current scripts finish the same recovery" {
  finish_after 9f58b60d prepare host-1 host-2 host-3
  finish_after 9f58b60d rewrite host-1 host-2 host-3
  finish_after 9f58b60d start host-2 host-3
  finish_after 9f58b60d reattach host-3
}

# bats test_tags=exhaustive
@test "e8252dce stopped after phase 2 or 4: the current scripts finish the same recovery" {
  finish_after e8252dce restore host-1 host-2 host-3
  finish_after e8252dce start host-2 host-3
}

# bats test_tags=exhaustive
@test "f74532f1 stopped after phase 4: the current scripts finish the same recovery" {
  finish_after f74532f1 start host-2 host-3
}

# bats test_tags=exhaustive
@test "f74532f1 stopped after phase 2: the current scripts finish the same recovery" {
  finish_after f74532f1 restore host-1 host-2 host-3
}

# bats test_tags=exhaustive
@test "d15c931b stopped after phase 4: the current scripts finish the same recovery" {
  finish_after d15c931b start host-2 host-3
}

# bats test_tags=exhaustive
@test "1d5b397a stopped after phase 4: the current scripts finish the same recovery" {
  finish_after 1d5b397a start host-2 host-3
}

# bats test_tags=exhaustive
@test "6f16a8ba stopped after phase 4: the current scripts finish the same recovery" {
  finish_after 6f16a8ba start host-2 host-3
}

# bats test_tags=exhaustive
@test "ce12268c stopped after phase 4: the current scripts finish the same recovery" {
  finish_after ce12268c start host-2 host-3
}

# bats test_tags=exhaustive
@test "recover/1: recover.sh --json says all that it said since cb1fd744" {
  local release folder reports
  for release in cb1fd744 ce12268c 6f16a8ba 1d5b397a d15c931b f74532f1 e8252dce 9f58b60d; do
    world_after_release "${release}" restore
    reports=()
    for folder in "${release}/${three}" "${three}"; do
      run --separate-stderr on_machine host-1 "${GENERATED}/${folder}/recover.sh" --json
      assert_ended 3
      reports+=("${output}")
    done
    # Only the names of the scripts have changed.
    assert jq -se 'map(.done |= length | .text |= type | .next.script |= type) | .[0].format == "recover/1" and .[1] * .[0] == .[1]' \
      <<<"${reports[*]}"
  done
}

# bats test_tags=exhaustive
@test "cb1fd744 stopped after any other script: the current scripts finish the same recovery" {
  finish_after cb1fd744 prepare host-1 host-2 host-3
  finish_after cb1fd744 rewrite host-1 host-2 host-3
  finish_after cb1fd744 start host-2 host-3
  finish_after cb1fd744 reattach host-3
}

# bats test_tags=exhaustive
@test "ce12268c stopped after any other script: the current scripts finish the same recovery" {
  finish_after ce12268c prepare host-1 host-2 host-3
  finish_after ce12268c restore host-1 host-2 host-3
  finish_after ce12268c rewrite host-1 host-2 host-3
  finish_after ce12268c reattach host-3
}

# bats test_tags=exhaustive
@test "the timers of e8252dce keep taking backups after a recovery, until set-up.sh replaces them" {
  local installed='/usr/local/lib/plan-acme-host-1'
  WORLD_INTACT=yes build_world "${three}"
  mkdir -p "${WORLD}/run/host-1/systemd/system"
  apply_released e8252dce host-1 before/install-timer-on-host-1.sh
  lose_hosts host-2 host-3
  for host in host-1 host-2 host-3; do recovered "${host}" 'Log in to' "${fenced[@]}"; done
  recovered host-1 'The recovery is finished'
  run on_machine host-1 "${installed}/run-job.sh" snapshot host-1
  assert_ended 0
  assert_output --partial 'Saved: '
  applied "${three}/before/install-timer.sh@host-1"
  assert_equal "$(ls "${WORLD}/disk/host-1${installed}/before")" $'backup.sh\nrehearse.sh\nwatch.sh'
  run on_machine host-1 "${installed}/run-job.sh" snapshot host-1
  assert_ended 0
}
