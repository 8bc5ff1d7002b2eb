#!/usr/bin/env bats
# NAS shares impose their own modes, and refuse chmod.
load case

mount_share_at() {
  mkdir -p "${WORK}/share/${1##*/}" "$1"
  bindfs --chmod-deny --chown-deny --perms=0660:+D "${WORK}/share/${1##*/}" "$1" 3>&-
  MOUNTS+=("$1")
}

# bats test_tags=hosts
@test "backups are kept on such a share, copied to another, rehearsed and restored" {
  BUNDLE=encrypted
  mount_share_at "${BACKUPS}"
  mount_share_at "${WORK}/remote"
  back_up
  rehearse
  expect 1 'last backup 0 hours ago; last off-host copy 0 hours ago' before/watch.sh
  run bash "${WORK}/${BUNDLE}/triage.sh" --limit 20
  assert_line --regexp '^OK .*tar is intact'
  stop_control_plane
  expect 3 'checks passed' host-1/1-prepare.sh --fenced host-2,host-3
  umount "${BACKUPS}"
  MOUNTS=("${WORK}/remote")
  rm -r "${DATA}"
  expect 0 'Done.' host-1/1-prepare.sh --apply --fenced host-2,host-3 --from "${WORK}"/remote/acme/*.age \
    --identity "${WORK}/key"
  expect 0 'Done.' host-1/2-restore.sh --apply
}

@test "a partial transfer counts only if the copy is equal" {
  wrap rsync '[[ "$*" == *--dry-run* ]] || exit 23; real "$@"'
  BUNDLE=encrypted back_up 1 'could not be copied'
}
