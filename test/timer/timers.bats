#!/usr/bin/env bats
# The timers under a real systemd. run.sh provides the container.
load ../backups/case

unit='plan-acme-host-1'
installer='before/install-timer.sh'

setup_file() {
  [[ "$(systemd-detect-virt --container)" == systemd-nspawn ]]
  create_host
  stop_control_plane
  mv "${DATA}" "${WORK}/pristine"
  # No timer may fire just because the test runs on the hour.
  for job in snapshot rehearse; do schedule "${unit}-${job}" 2099-01-01; done
  mkdir "/etc/systemd/system/${unit}@.service.d"
  printf '[Service]\nEnvironment=RETRY_SECONDS=0\nNice=0\n' >"/etc/systemd/system/${unit}@.service.d/test.conf"
  systemctl mask network-online.target
}

schedule() {
  local timer="$1" calendar="$2"
  mkdir -p "/etc/systemd/system/${timer}.timer.d"
  printf '[Timer]\nOnCalendar=\nOnCalendar=%s\nRandomizedDelaySec=0\nAccuracySec=1ms\n' "${calendar}" \
    >"/etc/systemd/system/${timer}.timer.d/test.conf"
}

get_property() { systemctl show --value --property "$2" "${unit}@$1"; }

@test "nothing is installed on a host whose tools cannot make a backup" {
  wrap etcdutl 'echo "etcdutl version: 3.4.23"'
  expect 69 'https://github.com/etcd-io/etcd/releases' "${installer}" --apply
  assert [ ! -e "/usr/local/lib/${unit}" ]
}

@test "installing takes a backup, runs missed during downtime are caught up, and --remove keeps the backups" {
  expect 0 'Saved: ' "${installer}" --apply
  assert_equal "$(kept)" 1
  systemctl is-active "${unit}-snapshot.timer"
  grep -qxF 'OnCalendar=*-*-* *:00' "/etc/systemd/system/${unit}-snapshot.timer"
  assert_equal "$(systemd-analyze verify "/etc/systemd/system/${unit}"-*.timer 2>&1 | grep -F "${unit}")" ''

  # Under a new name, systemd knows only what is on disk, as after a boot. Both timers fire at once.
  for job in snapshot rehearse; do
    cp /etc/systemd/system/{"${unit}",booted}"-${job}.timer"
    touch -d '2 days ago' "/var/lib/systemd/timers/stamp-booted-${job}.timer"
    schedule "booted-${job}" "$(date -d '12 hours ago' +%T)"
  done
  systemctl daemon-reload
  systemctl start booted-{snapshot,rehearse}.timer
  for _ in {1..600}; do
    [[ "$(kept) $(get_property snapshot MainPID) $(get_property rehearse MainPID)" != '1 2 3 0 0' ]] || break
    sleep 0.3
  done
  assert_equal "$(kept) $(get_etcd_value rehearsal result)" '1 2 3 passed'
  assert_equal "$(get_property snapshot Result) $(get_property rehearse Result)" 'success success'

  stop_control_plane
  expect 0 'Done.' "${installer}" --apply --remove
  refute systemctl is-active "${unit}"-{snapshot,rehearse}.timer
  assert_equal "$(find /etc/systemd /usr/local/lib /var/lib/systemd -maxdepth 3 -name "*${unit}*" ! -name '*.d')" ''
  assert_equal "$(kept)" '1 2 3'
}

@test "the set-up fails if a hardened unit cannot run what a root shell can" {
  local drop_in="/etc/systemd/system/${unit}@.service.d/hardened.conf"
  printf '[Service]\nInaccessiblePaths=%s\n' "${DATA}" >"${drop_in}"
  expect 1 'their scripts fail when systemd runs them' "${installer}" --apply
  rm "${drop_in}"
  expect 0 'Done.' "${installer}" --apply
}

@test "a temporary failure is retried, and a lasting one fails the unit" {
  local script="/usr/local/lib/${unit}/before/backup.sh"
  echo down >"${WORK}/swarm/role"
  expect 1 'the timers are installed, but the first backup failed' "${installer}" --apply
  refute systemctl start "${unit}@snapshot"
  echo '! mkdir /run/tried || exit 75' >"${script}"
  systemctl start "${unit}@snapshot"
  echo 'exit 75' >"${script}"
  refute systemctl start "${unit}@snapshot"
  assert_equal "$(get_property snapshot ActiveState) $(get_property snapshot ExecMainStatus)" 'failed 75'
}
