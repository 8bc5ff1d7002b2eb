#!/usr/bin/env bats
# A script is killed just before each of its changes in turn, and run again. The result must be the same as that of
# an uninterrupted run, including what it has set aside.
load ../scripts/case

rerun() {
  local script="$1"
  options_for "${script}"
  run_script "${script}" --apply "${OPTIONS_FOR[@]}" "${@:2}"
}

# A reboot invalidates the plan, so the operator starts again with phase 1.
reboot_and_rerun() {
  local script
  reboot_host host-1
  for script in $(list_scripts_before "$1") "${1#*/}"; do
    rerun "${three}/${script}"
    [[ "${status}" == 0 ]] || return 0
  done
}

get_outcome() {
  # An unplanned removal can be repeated, so nothing reads its step.
  fingerprint | lasting | grep -v '^step .* remove-host-2$'
  members_now
}

# interrupt_everywhere RESUME_FUNCTION BUNDLE/SCRIPT [OPTION...]
interrupt_everywhere() {
  local resume="$1" cuts="${WORLD}.cuts" expected change state previous='' interrupted
  echo 0 >"${WORLD}/count"
  mkdir "${cuts}"
  rerun "${@:2}"
  assert_ended 0
  mv -- "${cuts}" "${cuts}.taken"
  settle
  expected=$(get_outcome)
  [[ -d "${cuts}.taken/1" ]] || fail 'the script changes nothing'

  for ((change = 1; ; change++)); do
    [[ -d "${cuts}.taken/${change}" ]] || break
    rm -rf -- "${WORLD:?}"
    clone_world "${cuts}.taken/${change}" "${WORLD}"
    end_world
    settle
    # A change without an effect, such as creating a directory that exists, leaves a state that was just tested.
    state=$(fingerprint | grep -v 'plan-recovery/log$')
    if [[ "${state}" == "${previous}" ]]; then continue; fi
    previous="${state}"
    interrupted=$(changes | tail -n 1)
    "${resume}" "${@:2}"
    [[ "${status}" == 0 ]] || fail "killed before ${interrupted}, the next run exited with ${status}: ${output}"
    settle
    diff <(get_outcome) - <<<"${expected}" || fail "killed before ${interrupted}, the result differs: ${output}"
    assert_sound
  done
}

resumes() {
  world_before "$2"
  clear_journal
  interrupt_everywhere "$@"
}

# CI interrupts the scripts that replace etcd's data.
for name in "${restore}" "${rewrite}"; do
  bats_test_function --description "${name} resumes after any interruption" -- resumes rerun "${name}"
  bats_test_function --tags exhaustive --description "${name} resumes after a reboot at any point" \
    -- resumes reboot_and_rerun "${name}"
done

for name in "${prepare}" "${start}" "${reattach}" "${verify}" "${remove}" "${join}" \
  total-loss/{node-1/1-prepare,node-2/6-reattach}.sh "${five}/eu-1/7-start-clients.sh"; do
  bats_test_function --tags exhaustive --description "${name} resumes after any interruption" -- resumes rerun "${name}"
done

# bats test_tags=exhaustive
@test "a rollback on the recovery host resumes after any interruption" {
  world_after "${start}"
  interrupt_everywhere rerun "${undo}" --drop-writes-since-restore
}

# bats test_tags=exhaustive
@test "a rollback on a returning host resumes after any interruption" {
  world_before "${reattach}"
  set_state host/host-2/join-fails 1
  fails 75 'host-2 did not join' "${reattach}"
  interrupt_everywhere rerun "${three}/rollback.sh@host-2"
}
