#!/usr/bin/env bats
# Which backups are kept, and where.
load case

@test "the newest are kept whatever the clock says, and so are other people's files" {
  mkdir -p "${BACKUPS}"
  touch "${BACKUPS}"/{20990101T000000Z.db{,.part},before-upgrade.db}
  set_clock 2090-01-01
  back_up
  assert_equal "$(kept)" '1 20990101T000000Z.db before-upgrade.db'
  mv "$(newest)" "${BACKUPS}/acme-host-1-20900101T000000Z-9.tar"
  set_clock 2001-01-01
  back_up
  back_up
  assert_equal "$(kept)" '10 11 before-upgrade.db'
}

@test "what a killed backup leaves is removed, even if it has filled the disk" {
  mount_at "${BACKUPS}" -t tmpfs -o size=50m disk
  back_up
  wrap tar 'real "$@"; cat /dev/zero >>plan-recovery/snapshots/.partial/archive.tar; kill -KILL "${PPID}"'
  back_up 137 'Save and verify'
  assert_equal "$(kept)" '.partial 1'
  rm "${WORK}/tools/tar"
  back_up
  assert_equal "$(kept)" '1 2'
}

@test "on a disk of their own, its size counts, and phase 1 accepts the mount" {
  mount_at "${BACKUPS}" -t tmpfs -o size=50m disk
  head -c 5M /dev/zero >"${BACKUPS}/20200101T000000Z.db"
  back_up
  assert_equal "$(kept)" 1
  run cp /dev/zero "${BACKUPS}/filler"
  back_up 78 "${BACKUPS} has 0 KiB free"
  stop_control_plane
  expect 0 'Done.' 01-prepare-on-host-1.sh --apply --fenced host-2,host-3
}

@test "a backup disk that is not mounted is an error; a symlink to one that is works" {
  overlay /etc
  mkdir -p "${BACKUPS}"
  echo "disk ${BACKUPS// /\\040} tmpfs nofail 0 0" >/etc/fstab
  back_up 78 'is not mounted'
  : >/etc/fstab
  rmdir "${BACKUPS}"
  ln -s "${WORK}/remote/disk" "${BACKUPS}"
  back_up 78 'is not mounted'
  mkdir "${WORK}/remote/disk"
  rehearse
  assert_equal "$(kept)" 1
}
