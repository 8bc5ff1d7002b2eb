#!/usr/bin/env bats
# Which backups are kept, and where.
load case

@test "the newest are kept whatever the clock says, and so are other people's files" {
  mkdir -p "${BACKUPS}"
  touch "${BACKUPS}"/{20200101T000000Z.db{,.part},before-upgrade.db}
  set_clock 2090-01-01
  back_up
  assert_equal "$(kept)" '1 20200101T000000Z.db before-upgrade.db'
  mv "$(newest)" "${BACKUPS}/acme-host-1-20900101T000000Z-9.tar"
  set_clock 2001-01-01
  back_up
  set_clock 2095-01-01
  back_up
  assert_equal "$(kept)" '10 11 before-upgrade.db'
}

@test "backups made by hand do not push out those of the last days" {
  mkdir -p "${BACKUPS}"
  touch "${BACKUPS}/acme-host-1-$(date -u -d '49 hours ago' +%Y%m%dT%H%M%SZ)-1.tar" \
    "${BACKUPS}/acme-host-1-$(date -u -d '47 hours ago' +%Y%m%dT%H%M%SZ)-2.tar"
  back_up
  back_up
  assert_equal "$(kept)" '2 3 4'
}

@test "what a killed backup leaves is removed, even if it has filled the disk" {
  mount_at "${BACKUPS}" -t tmpfs -o size=50m disk
  back_up
  wrap tar '[[ "$*" == --create*archive.tar* ]] || exec /bin/tar "$@"
    real "$@"; cat /dev/zero >>plan-recovery/snapshots/.partial/archive.tar; kill -KILL "${PPID}"'
  back_up 137 'Save and verify'
  assert_equal "$(kept)" '.partial 1'
  rm "${WORK}/tools/tar"
  back_up
  assert_equal "$(kept)" '1 2'
}

# bats test_tags=exhaustive
@test "on a disk of their own, its size counts, and phase 1 accepts the mount" {
  mount_at "${BACKUPS}" -t tmpfs -o size=50m disk
  head -c 5M /dev/zero >"${BACKUPS}/20200101T000000Z.db"
  back_up 0 'WARNING: removing 20200101T000000Z.db early'
  assert_equal "$(kept)" 1
  run cp /dev/zero "${BACKUPS}/filler"
  back_up 78 "${BACKUPS} has 0 KiB free"
  stop_control_plane
  expect 0 'Done.' host-1/1-prepare.sh --apply --fenced host-2,host-3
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

# bats test_tags=exhaustive
@test "a share that hangs stops a backup, but not phase 1" {
  local share
  # A recovery could start during a backup.
  wrap etcdctl 'if [[ "$*" == *"snapshot save"* ]]; then flock --nonblock . true || exit; fi; real "$@"'
  back_up
  rm "${WORK}/tools/etcdctl" && ln -s "${ETCD_TOOLS}/etcdctl" "${WORK}/tools/"
  # A FUSE mount that nobody serves blocks like an NFS mount whose server is off.
  exec {share}<>/dev/fuse
  mount_at "${BACKUPS}" -i -t fuse -o "fd=${share},rootmode=40000,user_id=0,group_id=0" share
  back_up 75 'snapshots does not respond'
  stop_control_plane
  expect 75 'does not respond' host-1/1-prepare.sh --from "${BACKUPS}/any.tar"
  expect 0 "the backups in ${BACKUPS} are ignored" host-1/1-prepare.sh --apply --fenced host-2,host-3
  exec {share}>&-
}
