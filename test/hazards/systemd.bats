#!/usr/bin/env bats
# What can go wrong only with the systemd orchestrator. test/lab/systemd has real machines.
load ../scripts/case

prepare='systemd/host-1/1-prepare.sh'
restore='systemd/host-1/2-restore.sh'
start='systemd/host-1/4-start.sh'
reattach='systemd/host-2/6-reattach.sh'
restart='systemd/host-4/7-restart.sh'

# with_config JQ_FILTER COMMAND... runs a command while host-1 has a changed config.json.
with_config() {
  local file="${WORLD}/disk/host-1/etc/pgedge-control-plane/config.json" original
  original=$(<"${file}")
  jq "$1" <<<"${original}" >"${file}"
  "${@:2}"
  printf '%s\n' "${original}" >"${file}"
}

@test "systemd: refuses a configuration that differs from the inventory" {
  world_before "${prepare}"
  with_config '.data_dir = "/srv"' refused 78 'data_dir is /srv on this machine' "${prepare}"
  with_config '.http.port = 3001' refused 78 'http.port is 3001' "${prepare}"
  with_config '.host_id = "other"' refused 78 'host_id is other' "${prepare}"
  with_config '.etcd_mode = "client"' refused 78 'etcd_mode is client' "${prepare}"
  with_config 'del(.orchestrator)' refused 78 'orchestrator is unset' "${prepare}"
  with_config empty refused 78 'is missing or is not valid JSON' "${prepare}"
}

@test "systemd: accepts a setting that the unit overrides" {
  world_before "${prepare}"
  set_state host/host-1/drop-ins 'Environment=PGEDGE_HTTP__PORT=3000'
  with_config '.http.port = 3001' allowed "${prepare}"
  refute_output --partial 'could not verify'
  fault 'systemctl show --property=EnvironmentFiles*' answer '/etc/default/pgedge (ignore_errors=no)'
  with_config '.host_id = "other"' allowed "${prepare}"
  assert_output --partial 'could not verify that host_id is host-1'
}

@test "systemd: refuses a unit that is masked or missing" {
  world_before "${prepare}"
  fault 'systemctl show --property=LoadState*' answer masked
  refused 78 'is masked' "${prepare}"
  clear_faults
  set_state unit other.service
  refused 69 'not-found' "${prepare}"
}

@test "systemd: a reboot after phase 1 does not start the unit" {
  world_before "${restore}"
  reboot_host host-1
  assert_equal "$(get_state host/host-1/cp)" off
}

@test "systemd: phase 2 refuses a unit that is about to restart" {
  world_before "${restore}"
  set_state host/host-1/unit activating
  refused 78 'must be stopped, but is activating' "${restore}"
}

@test "systemd: reports a unit that fails to start, and continues on the next run" {
  world_before "${start}"
  fault 'systemctl start*' fail 'Job failed'
  fails 75 'failed to start' "${start}"
  clear_faults
  applied "${start}"
}

@test "systemd: a host without matching Postgres and Spock packages does not become a voter" {
  world_before "${reattach}"
  set_state host/host-2/postgres missing
  refused 69 'Postgres and Spock are not installed' "${reattach}"
  fault 'dpkg-query*' fail 'database is locked'
  refused 69 'could not list the installed packages' "${reattach}"
}

@test "systemd: Spock must match the Postgres version, and is optional from Control Plane 1.0" {
  # shellcheck source=templates/functions/01-base/failures.sh
  source "${BATS_TEST_DIRNAME}/../../templates/functions/01-base/failures.sh"
  # shellcheck source=templates/functions/04-service/systemd/packages.sh
  source "${BATS_TEST_DIRNAME}/../../templates/functions/04-service/systemd/packages.sh"
  local config="${BATS_TEST_TMPDIR}/config.json"
  assert has_usable_postgres $'pgedge-postgresql17 17.1\npgedge-spock50_17 5.0' "${config}"
  refute has_usable_postgres $'pgedge-postgresql17 17.1\npgedge-spock50_18 5.0' "${config}"
  refute has_usable_postgres $'pgedge-postgresql-17 17.1\npgedge-control-plane 0.10.0' "${config}"
  assert has_usable_postgres $'pgedge-postgresql-17 17.1\npgedge-control-plane 1.0.0' "${config}"

  # From 1.0, only pg_config in the directory of a known version counts.
  install /dev/null "${BATS_TEST_TMPDIR}/pg_config"
  PATH+=":${BATS_TEST_TMPDIR}"
  jq -n --arg found "${BATS_TEST_TMPDIR}" \
    '{systemd: {pg_bin_dirs: {"15": $found, "16": "/no", "17": "/no", "18": "/no", "19": $found}}}' >"${config}"
  refute has_usable_postgres $'pgedge-postgresql-17 17.1\npgedge-control-plane 1.0.0' "${config}"
  assert has_usable_postgres 'pgedge-control-plane 1.1.0' "${config}"
}

# bats test_tags=exhaustive
@test "systemd: a client host that has kept running is restarted, even if it reports as healthy" {
  world_after "${start}"
  recovered host-2 'Log in to host-3'
  set_control_plane host-4 serving
  recovered host-3 'Log in to host-4'
  recovered host-4 'Log in to host-1'
  recovered host-1 'The recovery is finished'
}

@test "systemd: a client host is restarted once, and only after phase 4" {
  world_before "${start}"
  refused 75 'does not answer' "${restart}"
  applied "${start}"
  clear_journal
  applied "${restart}"
  run changes
  assert_output --regexp 'systemctl kill.*systemctl start'
  applied "${restart}"
  assert_output --partial 'Already done'
}
