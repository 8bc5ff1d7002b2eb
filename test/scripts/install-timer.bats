#!/usr/bin/env bats
# The timers that save snapshots and rehearse. test/timer has a real systemd.
load case

install="${three}/before/install-timer.sh@host-1"
place='/usr/local/lib/plan-acme-host-1'

setup() {
  WORLD_INTACT=yes build_world "${three}"
  mkdir -p "${WORLD}/run/host-1/systemd/system" "${WORLD}/disk/host-1/etc/systemd/system"
}

units() { find "${WORLD}/disk/host-1/etc/systemd/system" -type f -printf '%f %m\n' | sort; }

# bats test_tags=exhaustive
@test "the installed scripts run without the bundle, and installing and removing can be repeated" {
  allowed "${install}"
  assert_equal "$(units)" ''
  applied "${install}"
  assert_equal "$(units)" $'plan-acme-host-1-rehearse.timer 644\nplan-acme-host-1-snapshot.timer 644\nplan-acme-host-1-watch.service 644\nplan-acme-host-1-watch.timer 644\nplan-acme-host-1@.service 644'
  assert_order 'systemctl daemon-reload' 'systemctl enable --now plan-acme-host-1-snapshot.timer plan-acme-host-1-rehearse.timer'
  for kind in snapshot rehearse; do
    assert_file_contains "${WORLD}/disk/host-1/etc/systemd/system/plan-acme-host-1-${kind}.timer" \
      "Unit=plan-acme-host-1@${kind}.service"
    run on_machine host-1 "${place}/run-job.sh" "${kind}" host-1
    assert_ended 0
  done
  # The install of uutils cannot replace a file with the contents of a pipe.
  mkdir -p "${WORLD}/disk/host-1/usr/local/bin"
  printf '#!/bin/bash\n[[ "$*" != */dev/stdin* ]] && exec /usr/bin/install "$@"\n' \
    | install /dev/stdin "${WORLD}/disk/host-1/usr/local/bin/install"
  applied "${install}"
  applied "${install}" --remove
  assert_equal "$(units)" ''
  assert_equal "$(ls "${WORLD}/disk/host-1/usr/local/lib")" ''
  assert_equal "$(find "$(here plan-recovery/snapshots)" -name '*.tar' | wc -l)" 4
  applied "${install}" --remove
}

@test "without systemd, it points to cron" {
  rm -r "${WORLD}/run/host-1/systemd"
  refused 69 'this machine does not run systemd' "${install}"
  assert_output --partial 'use the cron lines in RUNBOOK.md'
}

@test "it refuses to run without the scripts that it installs" {
  cp -- "${GENERATED}/${install%@*}" "${WORLD}/disk/host-1/root/alone.sh"
  run on_machine host-1 /root/alone.sh --apply
  assert_refuses 78 '/root/backup.sh is missing'
}

@test "it refuses to install a script that was copied only in part, which would exit with 0 and take no backup" {
  cp -r -- "${GENERATED}/${three}/before" "${WORLD}/disk/host-1/root/"
  sed -i '$d' "${WORLD}/disk/host-1/root/before/backup.sh"
  run on_machine host-1 /root/before/install-timer.sh --apply
  assert_refuses 78 '/root/before/backup.sh is missing or incomplete'
}

@test "without a writable place for the scripts, no timer is installed" {
  mkdir -p "${WORLD}/empty/lib"
  printf "${WORLD}/empty %s bind,ro\n" /usr/local /opt /var/lib >"${WORLD}/mounts"
  refused 78 '/usr/local/lib, /opt and /var/lib are all read-only' "${install}"
}

@test "with a read-only /usr, the scripts go to /opt" {
  mkdir -p "${WORLD}/disk/host-1/opt" "${WORLD}/empty/lib"
  echo "${WORLD}/empty /usr/local bind,ro" >"${WORLD}/mounts"
  applied "${install}"
  assert_file_contains "${WORLD}/disk/host-1/etc/systemd/system/plan-acme-host-1@.service" /opt/plan-acme-host-1/run-job.sh
  applied "${install}" --remove
  assert_equal "$(ls "${WORLD}/disk/host-1/opt")" ''
  echo "${WORLD}/empty /etc/systemd/system bind,ro" >>"${WORLD}/mounts"
  refused 78 '/etc/systemd/system is read-only' "${install}"
}
