#!/usr/bin/env bats
# The commands of remote.md, unattended.md, secrets.md and maintenance.md, as they are written. A test adds only what the text leaves
# to the operator. test/backups/certificates.bats and test/compiler/cli/routines.test.ts run the other commands.
load case
load ../tools/manual

# install_bundle NAME HOST... makes this bundle the only one on those hosts, which get a systemd for their timers.
install_bundle() {
  local name="$1" host
  for host in "${@:2}"; do
    rm -rf -- "${WORLD}/disk/${host}/opt/plan"
    mkdir -p "${WORLD}/disk/${host}"/{opt/plan,etc/systemd/system} "${WORLD}/run/${host}/systemd/system"
    cp -r -- "${GENERATED}/${name}" "${WORLD}/disk/${host}/opt/plan/acme-0123456789ab"
  done
}

# run_in_bundle HOST COMMANDS
run_in_bundle() {
  run on_machine "$1" -ec "cd /opt/plan/acme-*/; $2"
  settle
}

# follow HOST STATUS PAGE SECTION [STEP] runs those commands of the manual on the host, and expects that exit status.
follow() {
  local commands
  commands=$(get_commands "${@:3}")
  run_in_bundle "$1" "${commands}"
  assert_ended "$2"
  assert_sound
}

# run_unattended follows the manual's command on host-1, with the fake world's program for the power.
run_unattended() {
  local commands
  commands=$(get_commands remote 'Unattended')
  run_in_bundle host-1 "${commands/\/usr\/local\/bin\/power/power}"
}

@test "remote.sh recovers without a person, despite a temporary failure, and copies the bundle to a host that lacks it" {
  WORLD_INTACT=yes build_world before-the-incident
  install_bundle "${bundle}" host-{1,2}
  mkdir "${WORLD}/disk/host-3/opt"
  lose_hosts host-2 host-3
  fault 'ssh *192.168.104.2*run_session*' fail '255 Connection reset by peer' 1
  run_unattended
  assert_ended 0
  assert_output --regexp 'connection to host-2 was lost.*Trying again.*Copying the bundle to host-3.*The recovery is finished.$'
  assert_voters host-1 host-2 host-3
  assert_sound
}

@test "a restore plan is saved, and applied once it is approved" {
  local section='Have the restore plan approved' commands fields
  build_world before-the-incident
  install_bundle "${bundle}" host-1
  follow host-1 3 unattended "${section}" 1
  commands=$(get_commands unattended "${section}" 2)
  assert_line --index -1 --partial "${commands}"
  assert_equal "$(changes)" ''
  follow host-1 0 unattended "${section}" 2
  assert_voters host-1

  run_in_bundle host-1 'bash recover.sh --json 2>/dev/null'
  assert_equal "$(jq -r '"\(.state) \(.next.host)"' <<<"${output}")" 'elsewhere host-2'
  fields=$(sed -n '/^## The JSON/,/^## /p' "${TEST_HOME}/../templates/manual/unattended.md" | cut -s -d '|' -f 2)
  assert_equal "$(grep -oE '\b[a-z_]+' <<<"${fields}" | sort)" "$(jq -r 'keys[]' <<<"${output}")"
}

# bats test_tags=exhaustive
@test "a server's secrets are where secrets.md says, and its check notices one that others can read" {
  local holders
  WORLD_INTACT=yes build_world before-the-incident
  install_bundle "${bundle}" host-1
  run_in_bundle host-1 'bash set-up.sh --apply'
  assert_ended 0
  follow host-1 0 secrets 'Where they are'
  assert_output ''
  holders=$(cd "${WORLD}/disk/host-1" && grep -rlF "$(jq -r .etcd_password "$(here generated.config.json)")" . | sort)
  assert_regex "${holders}" "^\./${data}/generated.config.json"$'\n'"\./${data}/plan-recovery/snapshots/[^/]*\.tar$"

  chmod 640 "$(here generated.config.json)"
  follow host-1 0 secrets 'Where they are'
  assert_output generated.config.json
}

# deploy_for_key NAME PUBLIC_KEY replaces the bundle on host-1 with one whose backups are encrypted to that key.
deploy_for_key() {
  compile_variant "$1" before-the-incident ".before = {rsync: \"backup@backup.example.com:acme/\", recipients: [\"$2\"]}"
  if [[ ! -d "${WORLD}" ]]; then WORLD_INTACT=yes build_world "$1"; fi
  install_bundle "$1" host-1
  run_in_bundle host-1 'bash set-up.sh --apply'
  assert_ended 0
}

# list_copies_for KEY prints the sequence numbers of the off-host copies that this key opens.
list_copies_for() {
  local copy
  for copy in "${WORLD}"/off-host/*.age; do
    if age --decrypt --identity "$1" "${copy}" >/dev/null 2>&1; then basename -- "${copy##*-}" .tar.age; fi
  done | sort | xargs
}

# bats test_tags=exhaustive
@test "after a change of the backup key, one of the two keys opens each copy" {
  local section='A new backup key' commands public_key
  cd "${BATS_TEST_TMPDIR}"
  age-keygen -o backup.key
  public_key=$(age-keygen -y backup.key)
  deploy_for_key old-key "${public_key}"

  commands=$(get_commands maintenance "${section}" 1)
  bash -ec "${commands}"
  WORLD_INPUT=backup-2.key follow host-1 78 maintenance "${section}" 5 # a server that step 4 has left out
  assert_output --partial 'does not decrypt'
  commands=$(get_commands maintenance "${section}" 3)
  public_key=$(bash -ec "${commands}")
  deploy_for_key new-key "${public_key}"
  WORLD_INPUT=backup-2.key follow host-1 0 maintenance "${section}" 5
  refute grep -rq AGE-SECRET-KEY-1 "${WORLD}/disk"

  run_in_bundle host-1 'bash /usr/local/lib/plan-acme-host-1/before/backup.sh --apply' # as the timer does
  assert_ended 0
  assert_equal "old: $(list_copies_for backup.key), new: $(list_copies_for backup-2.key)" 'old: 1, new: 2 3'
}

set_control_plane_version() {
  local version="$1"
  set_state image "ghcr.io/pgedge/control-plane:${version}"
  clear_faults
  fault 'curl*/v1/version*' answer "{\"version\": \"${version}\"}"
}

# bats test_tags=exhaustive
@test "after an upgrade of the Control Plane, the rehearsal fails until the set-up has run again" {
  local section='Upgrading the Control Plane'
  WORLD_INTACT=yes build_world before-the-incident
  install_bundle "${bundle}" host-1
  set_control_plane_version v0.9.0
  follow host-1 0 maintenance "${section}" 1

  set_control_plane_version v0.10.0
  run_in_bundle host-1 'bash before/rehearse.sh --apply'
  assert_refuses 78 'v0.10.0, but the backup has v0.9'

  follow host-1 0 maintenance "${section}" 3
  assert_file_contains "$(here plan-recovery/rehearsal)" 'result passed'
}
