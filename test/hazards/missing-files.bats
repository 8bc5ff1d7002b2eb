#!/usr/bin/env bats
# A missing file is never evidence that something did not happen. Whichever of our files has been deleted from a host,
# no script there harms the running cluster, or advises the operator to. MISSING_FILES_LOG names a file
# that gets the exit status of each run.
load ../scripts/case

# Prints what no script may change: the Control Planes, their membership, the databases and the hosts' data.
describe_cluster() (
  untraced
  members_now
  cd "${WORLD}" || return
  grep -rs '' state/host/*/cp state/service/*/scale state/database
  ls state/record
  find disk \( -name plan-recovery -o -name docker \) -prune -o -type f -print0 | sort -z | xargs -0 cksum
)

# Prints our files and directories on a host, down to the entries of before/.
list_our_files() {
  find "$(data_path "$1" plan-recovery)" -maxdepth 3 -printf 'plan-recovery/%P\n' | sort
}

# Prints the scripts in the host's folder, and the others that change it. Some only refuse there, with status 64.
list_scripts_on() {
  jq -r --arg host "$1" '.scripts[] | select(.host == $host).path' "${plan}"
  printf '%s\n' rollback.sh recover.sh
}

# assert_harmless_without HOST FILE SCRIPT... runs each script without that file, and with every consent given.
assert_harmless_without() {
  local host="$1" file="$2" script expected
  local -a options
  expected=$(describe_cluster)
  clone_world "${WORLD}" "${WORLD}.complete"
  for script in "${@:3}"; do
    rm -rf -- "$(data_path "${host}" "${file}")"
    case "${script}" in
      recover.sh) options=(--yes) ;;
      rollback.sh) options=(--apply --drop-writes-since-restore) ;;
      */1-prepare.sh) options=(--apply "${fenced[@]}") ;;
      *) options=(--apply) ;;
    esac
    run on_machine "${host}" "${GENERATED}/${bundle}/${script}" "${options[@]}"
    settle
    echo "${host} without ${file}: ${script} exited with ${status}" >>"${MISSING_FILES_LOG:-/dev/null}"
    if [[ ! "${status}" =~ ^(0|3|64|75|78)$ || "${output}" =~ Fix:\ (docker\ service\ scale|systemctl\ stop) ]] \
      || ! diff <(describe_cluster) - <<<"${expected}"; then
      fail "without ${file}, ${script} exited with ${status}: ${output}"
    fi
  done
  assert_sound
  rm -rf -- "${WORLD:?}"
  mv -- "${WORLD}.complete" "${WORLD}"
}

# delete_each_file SCRIPT HOST tries every file and every script of a host, once that script has been applied.
delete_each_file() {
  local host="$2" file
  local -a scripts
  world_after "$1"
  mapfile -t scripts < <(list_scripts_on "${host}")
  for file in $(list_our_files "${host}"); do assert_harmless_without "${host}" "${file}" "${scripts[@]}"; done
}

for example in "${verify} "host-{1,2} "${reattach} "host-{1,2} 'systemd/host-1/8-verify.sh 'host-{1,2,4}; do
  bats_test_function --tags exhaustive --description "after ${example% *}, any file may be missing on ${example#* }" \
    -- delete_each_file "${example% *}" "${example#* }"
done

# in_run HOST NAME prints the path of an entry of the recovery's directory, from the data directory.
in_run() {
  printf 'plan-recovery/%s/%s\n' "$(basename "$(run_dir "$1")")" "$2"
}

@test "a rollback leaves a finished recovery alone, whatever has been cleaned up" {
  world_after "${verify}"
  assert_harmless_without host-1 "$(in_run host-1 before)" rollback.sh
  assert_refuses 78 'several voting members'
  assert_harmless_without host-1 plan-recovery/joined rollback.sh
  assert_refuses 78 'several voting members'
  assert_harmless_without host-1 "$(in_run host-1 id)" rollback.sh
  assert_refuses 78 'id has been deleted'
  assert_harmless_without host-2 "$(in_run host-2 before/etcd)" rollback.sh
  assert_refuses 78 'host-2 is a voting member'
}

@test "phases 1 to 4 stay done without the record of steps" {
  world_after "${reattach}"
  assert_harmless_without host-1 "$(in_run host-1 steps)" "${prepare#*/}"
  assert_output --partial 'Already done'
  assert_harmless_without host-1 "$(in_run host-1 steps)" "${rewrite#*/}"
  assert_output --partial 'Already done'
  assert_harmless_without host-1 "$(in_run host-1 restore-plan.json)" "${start#*/}"
  assert_output --partial 'Already done'
}

# bats test_tags=exhaustive
@test "after a recovery, no script does harm without the record of steps" {
  local host
  local -a scripts
  world_after "${verify}"
  for host in host-1 host-2; do
    mapfile -t scripts < <(list_scripts_on "${host}")
    assert_harmless_without "${host}" "$(in_run "${host}" steps)" "${scripts[@]}"
  done
}

@test "a rollback is refused if there is no original data to return to, or no way to verify it" {
  world_after "${start}"
  mv -- "$(run_dir host-1)/steps" "${BATS_TEST_TMPDIR}/"
  refused_with 78 'the original data cannot be verified' "${undo}" --drop-writes-since-restore
  mv -- "${BATS_TEST_TMPDIR}/steps" "$(run_dir host-1)"
  rm -r -- "$(run_dir host-1)/before"
  refused_with 78 'before/etcd has been deleted' "${undo}" --drop-writes-since-restore
}

@test "on a stopped host that has lost its record of steps, a rollback asks the other servers" {
  world_after "${verify}"
  stop_container host-1
  rm -r -- "$(run_dir host-1)"/steps "$(here plan-recovery/joined)"
  refused_with 78 'host-2 is serving the restored cluster' "${undo}" --drop-writes-since-restore
}

@test "a finished rollback that has lost its record of steps does not stop the old cluster" {
  local host
  world_before "${reattach}"
  applied "${undo}" --drop-writes-since-restore
  for host in host-1 host-2; do in_world scale_service "control-plane_${host}" 1; done
  in_world schedule_tasks
  settle
  assert_harmless_without host-1 "$(in_run host-1 steps)" rollback.sh
  assert_ended 0
}

# bats test_tags=exhaustive
@test "on systemd, a rollback leaves a client host alone that has joined as a new one" {
  local script='systemd/rollback.sh@host-4'
  world_after systemd/host-1/7-join-client.sh:host-4
  refused_with 78 'host-4 is serving the restored cluster' "${script}" --drop-writes-since-restore
  rm -- "$(run_dir host-4 2)/before/generated.config.json"
  refused_with 78 'generated.config.json has been deleted' "${script}" --drop-writes-since-restore
}
