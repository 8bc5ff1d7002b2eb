#!/usr/bin/env bats
# Backups as phase 1 reads them.
load case

bad="${WORK}/site/bad"

list_state() { find "${DATA}" "${WORK}/swarm" /dev/shm -mindepth 1 -printf '%p %s %T@\n' | sort; }

# Expects that phase 1 refuses a backup with one error, and changes nothing.
refuses() {
  local expected="$1" text="$2" before
  before=$(list_state)
  expect "${expected}" "${text}" host-1/1-prepare.sh --apply --fenced host-2,host-3 --from "${@:3}"
  assert_equal "$(cut -c 11-14 <<<"${output}" | xargs)" 'host ERRO Fix:'
  assert_equal "$(list_state)" "${before}"
}

restores() {
  expect 0 'Done.' host-1/1-prepare.sh --apply --fenced host-2,host-3 --from "$@"
  expect 0 'Done.' host-1/2-restore.sh --apply
  start_control_plane
  assert_equal "$(ctl get --print-value-only /databases/db1)" 'known value'
}

# Writes a copy of the newest archive whose manifest has been changed by a jq filter.
repack() (
  local filter="$1" names
  cd "${BATS_TEST_TMPDIR}"
  names=$(tar -xvf "$(newest)")
  edit_json manifest.json "${filter}"
  sha256sum manifest.json >manifest.sha256
  tar -cf "${bad}" -T - <<<"${names}"
)

@test "the encrypted off-host copy alone restores a new machine" {
  BUNDLE=encrypted
  back_up
  stop_control_plane
  rm -r "${DATA}"
  cd "${WORK}"
  mv remote/acme/*.age 'site/renamed: copy'
  echo inactive >swarm/role
  expect 3 'Create a new Swarm' host-1/1-prepare.sh --from 'site/renamed: copy' --identity key
  echo manager >swarm/role
  restores 'site/renamed: copy' --identity key
  diff -r certificates "${DATA}/certificates"
}

# bats test_tags=exhaustive
@test "the key can come from a pipe, and the archive can be compressed before or after it was encrypted" {
  local dry_run=(host-1/1-prepare.sh --fenced 'host-2,host-3' --from "${bad}")
  BUNDLE=encrypted back_up
  ctl snapshot save "${WORK}/site/bare.db"
  stop_control_plane
  cat "${WORK}"/remote/acme/*.age | gzip >"${bad}"
  expect 3 'checks passed' "${dry_run[@]}" --identity <(cat "${WORK}/key")
  expect 64 'is empty' "${dry_run[@]}" --identity -
  xz <"$(newest)" >"${bad}"
  expect 3 'checks passed' "${dry_run[@]}"
  truncate -s -20 "${bad}"
  refuses 78 'truncated or damaged' "${bad}"
  gzip <"${WORK}/site/bare.db" >"${bad}"
  refuses 78 'is not a backup archive, even after decoding it with gzip' "${bad}"
  gzip <"$(newest)" | age --encrypt --armor --identity "${WORK}/key" >"${bad}"
  restores "${bad}" --identity <(cat "${WORK}/key")
}

# bats test_tags=exhaustive
@test "a large snapshot is verified while it is extracted, before anything is stopped" {
  head -c 1400000 /dev/urandom | base64 -w 0 >"${WORK}/site/value"
  for key in {1..10}; do ctl put --max-request-bytes 10485760 "/big/${key}" <"${WORK}/site/value"; done
  back_up
  stop_control_plane
  corrupt "$(newest)" 'known value'
  gzip -1 <"$(newest)" >"${bad}"
  for file in "$(newest)" "${bad}"; do
    expect 78 'the snapshot checksum does not match' host-1/1-prepare.sh --apply --fenced host-2,host-3 --from "${file}"
    assert_output --partial 'Take the verified snapshot'
    assert_equal "$(find "${DATA}"/plan-recovery/*-* -type f)" ''
  done
}

@test "with a damaged log, the intact database file is offered before an older backup" {
  local log=("${DATA}"/etcd/member/wal/*.wal)
  back_up
  ctl put /databases/db2 'created after the backup'
  ctl put /later 1
  ctl defrag # commits it
  stop_control_plane
  corrupt "${log[0]}" 'created after the backup'
  expect 78 'Database file: revision 6, intact' host-1/1-prepare.sh --apply --fenced host-2,host-3
  eval "restores ${lines[-1]#*--from }"
  assert_equal "$(ctl get --print-value-only /databases/db2)" 'created after the backup'
}

@test "a missing or wrong key, and a truncated or damaged encrypted archive" {
  ctl put /big < <(head -c 500000 /dev/zero)
  BUNDLE=encrypted back_up
  stop_control_plane
  local copy
  copy=$(echo "${WORK}"/remote/acme/*.age)
  refuses 64 'add --identity' "${copy}"
  refuses 64 'not found' "${copy}" --identity "${WORK}/none"
  refuses 78 'no identity matched' "${copy}" --identity "${WORK}/wrong-key"
  refuses 78 'cannot decrypt' "${copy}" --identity "${WORK}/site/app.env"
  for length in 1000 200000 -1; do
    head -c "${length}" "${copy}" >"${bad}"
    refuses 78 'truncated or damaged' "${bad}" --identity "${WORK}/key"
  done
  cp "${copy}" "${bad}"
  printf 12345678 | dd of="${bad}" bs=1 seek=300000 conv=notrunc
  refuses 78 'truncated or damaged' "${bad}" --identity "${WORK}/key"
}

@test "a truncated or damaged archive, and files that are not backups" {
  back_up
  stop_control_plane
  for length in 0 700 10240 20480 -1; do
    head -c "${length}" "$(newest)" >"${bad}"
    refuses 78 'is truncated' "${bad}"
  done
  for text in 'known value' secret-1 storageVersion; do
    cp "$(newest)" "${bad}"
    corrupt "${bad}" "${text}"
    refuses 78 damaged "${bad}"
  done
  tar -cf "${bad}" -C "${WORK}" api
  refuses 78 'is not a backup' "${bad}"
  refuses 78 'not found' "${WORK}/none"
}

@test "an archive of another cluster, or of a later release" {
  back_up
  stop_control_plane
  BUNDLE=proxied refuses 78 'is a backup of cluster acme, not other' "$(newest)"
  repack '.format = "backup/2"'
  refuses 78 'unknown format backup/2' "${bad}"
  repack '.storageVersion = "3.7.0"'
  refuses 78 'storage version 3.7.0' "${bad}"
  repack '.ca = ""'
  refuses 78 'is not a Control Plane backup' "${bad}"
  create_certificates "${DATA}/certificates"
  refuses 78 'belong to different clusters' "$(newest)"
}

@test "bare snapshots are listed with the archives, verified and restored" {
  back_up
  ctl put /one more
  ctl snapshot save "${BACKUPS}/manual.db"
  touch -d 2020-01-01 "${BACKUPS}/empty.db"
  stop_control_plane
  rm -r "${DATA}/etcd/member/wal"
  expect 78 'no write-ahead log' host-1/1-prepare.sh
  assert_output --regexp 'Database file: .*revision 5, .*manual.db.*revision 4, .*-1.tar.*revision unknown, .*empty.db'
  cp "${BACKUPS}/manual.db" "${bad}"
  corrupt "${bad}" 'known value'
  refuses 78 'its checksum does not match' "${bad}"
  # Only the two meta pages: so small a database can have all of its data in the third.
  head -c 8192 "${BACKUPS}/manual.db" >"${bad}"
  refuses 78 'etcdutl cannot read it' "${bad}"
  restores "${BACKUPS}/manual.db"
}

# bats test_tags=exhaustive
@test "a bare snapshot with a voting member that the inventory lacks is refused" {
  ctl snapshot save "${WORK}/site/small.db"
  stop_control_plane
  etcdutl snapshot restore "${WORK}/site/small.db" --data-dir "${WORK}/site/grown" --name host-1 \
    --initial-advertise-peer-urls https://192.168.104.1:2380 \
    --initial-cluster host-1=https://192.168.104.1:2380,host-8=https://192.168.104.8:2380
  expect 78 'host-8 was a voting member' host-1/1-prepare.sh --from "${WORK}/site/grown/member/snap/db"
  expect 3 'Preflight checks passed' host-1/1-prepare.sh --from "${WORK}/site/grown/member/snap/db" --fenced host-8
}

# bats test_tags=exhaustive
@test "a raw copy of the database is restored" {
  ctl defrag # commits it
  stop_control_plane
  cp "${DATA}/etcd/member/snap/db" "${WORK}/site/db"
  restores "${WORK}/site/db"
}
