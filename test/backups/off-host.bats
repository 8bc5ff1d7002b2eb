#!/usr/bin/env bats
# Encryption, rsync and rclone.
load case

# bats test_tags=exhaustive
@test "each recipient can decrypt the copies, which accumulate in a target without a trailing slash" {
  BUNDLE=encrypted
  back_up
  wrap rsync 'flock --nonblock . true && real "$@"' # a recovery could start during the transfer
  back_up
  refute_output --partial WARNING
  assert_equal "$(find "${WORK}/remote/acme" -type f -printf '%m\n' | xargs)" '600 600'
  refute grep -rqa -e secret-1 -e 'known value' "${WORK}/remote"
  for key in key second-key; do
    age -d -i "${WORK}/${key}" "${WORK}/remote/acme/$(get_etcd_value off-host-copy file)" | cmp - "$(newest)"
  done
  assert_equal "$(ls "${BACKUPS}/encrypted")" "$(get_etcd_value off-host-copy file)"
  rehearse
}

@test "if encryption fails, the local backup stays and nothing leaves the host" {
  wrap age 'echo "malformed recipient" >&2; exit 1'
  BUNDLE=encrypted back_up 78 'cannot encrypt to before.recipients: malformed recipient'
  assert_equal "$(kept) $(ls "${WORK}/remote")" '1 '
}

@test "a failed copy fails the script, and watch.sh reports it" {
  BUNDLE=encrypted
  mount_at "${WORK}/remote" -t tmpfs -o ro remote
  SUDO_USER='admin' back_up 1 'Read-only file system'
  assert_output --partial "with root's SSH key and known hosts (/root/.ssh)"
  assert_output --partial 'run: sudo ssh backup@backup.example.com true'
  assert [ -f "$(newest)" ]
  run bash "${WORK}/encrypted/before/watch.sh"
  assert_failure
  assert_output --partial 'no off-host copy'
  mount -o remount,rw "${WORK}/remote"
  back_up
  run bash "${WORK}/encrypted/before/watch.sh"
  refute_output --partial 'no off-host copy'
}

# bats test_tags=exhaustive
@test "rclone uses the inventory's proxy, even if rsync has failed; unencrypted copies get a warning" {
  BUNDLE=proxied
  overlay /root
  mkdir -p /root/.config/rclone
  # There is no route to this address. The server accepts absolute URLs, so it can play the proxy.
  printf '[store]\ntype = webdav\nurl = http://192.168.104.3:8080\n' >/root/.config/rclone/rclone.conf
  rclone serve webdav --dir-cache-time 0 --addr 127.0.0.1:3128 "${BATS_TEST_TMPDIR}" >/dev/null 2>&1 3>&- &
  SERVER_PID="$!"
  wait_for_url http://127.0.0.1:3128
  rmdir "${WORK}/remote"
  back_up 1 "could not be copied to backup.example.com:${WORK}/remote/acme/"
  cmp "${BATS_TEST_TMPDIR}"/acme/*.tar "$(newest)"
  assert [ ! -e "${DATA}/plan-recovery/off-host-copy" ]
  mkdir "${WORK}/remote"
  back_up 0 "WARNING: off-host copies are unencrypted, and contain the cluster's CA key"
  assert_equal "$(get_etcd_value off-host-copy encrypted)" no
  rehearse
  rm "${BATS_TEST_TMPDIR}"/acme/*.tar
  rehearse 78 'has no copy that can be read back from store:acme/'
  printf '[store]\ntype = alias\nremote = %s\n' "${WORK}/site" >/root/.config/rclone/rclone.conf
  back_up 1 "${WORK}/site/acme is a directory on this host's own disk"
  wrap rclone 'if [[ "$1" == backend ]]; then exit 2; else real "$@"; fi'
  back_up 0 'WARNING: could not check that store:acme/ is on another machine'
}

# bats test_tags=exhaustive
@test "a bucket key that may only write objects is enough, and the rehearsal says that it could not read the copy" {
  BUNDLE=proxied
  overlay /root
  mkdir -p /root/.config/rclone
  printf '%s\n' '[store]' 'type = s3' 'provider = Other' 'endpoint = http://127.0.0.1:9000' 'access_key_id = a' \
    'secret_access_key = b' >/root/.config/rclone/rclone.conf
  python3 "${FIXTURES}/write-only-bucket.py" 9000 "${BATS_TEST_TMPDIR}" >/dev/null 2>&1 3>&- &
  SERVER_PID="$!"
  wait_for_url --no-fail http://127.0.0.1:9000
  back_up
  refute_output --partial 'could not check'
  cmp "${BATS_TEST_TMPDIR}"/*.tar "$(newest)"
  rehearse 0 'WARNING: the copy in store:acme/ is not verified'
  assert_output --partial "rclone reaches store:acme/ with root's configuration"
  rm "${DATA}/plan-recovery/off-host-copy"
  rehearse 75 'could not read the copy of'
}

# bats test_tags=exhaustive
@test "a directory is off this host only on a network file system, and a remote only at another address" {
  BUNDLE=mounted
  mkdir -p "${WORK}/share" "${DATA}/plan-recovery"
  echo 'time 1' >"${DATA}/plan-recovery/off-host-copy"
  back_up 1 "is a directory on this host's own disk"
  assert_equal "$(kept) $(ls "${WORK}/share")" '1 encrypted '
  assert [ ! -e "${DATA}/plan-recovery/off-host-copy" ]
  wrap findmnt 'if [[ "$*" == */share* ]]; then echo nfs4 nas.example.com:/backups; else real "$@"; fi'
  back_up
  assert [ -s "${WORK}/share/acme/$(get_etcd_value off-host-copy file)" ]
  wrap getent 'echo 192.168.104.1'
  BUNDLE=encrypted back_up 1 'backup.example.com is this host'
}

# bats test_tags=exhaustive
@test "a login banner does not make a missing copy pass for one that may not be read" {
  BUNDLE=encrypted
  back_up
  rm "${WORK}"/remote/acme/*
  wrap ssh 'echo "ERROR 403: Use By Others Is Forbidden" >&2; exec bash '"${FIXTURES@Q}"'/ssh "$@"'
  rehearse 78 'has no copy that can be read back'
  assert_equal "$(get_etcd_value rehearsal result)" failed
}
