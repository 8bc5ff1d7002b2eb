#!/usr/bin/env bats
# The snapshot that the inventory names.
load ../scripts/case

prepare_total=total-loss/node-1/1-prepare.sh

update_checksum() {
  truncate -s 2048 "${file}"
  in_world append_checksum "${file}"
}

refuses_snapshot() {
  file="${WORLD}/disk/node-1/var/backups/etcd/acme.db"
  build_world total-loss
  eval "$1"
  [[ ! -e "${file}" || -n "${3:-}" ]] || pin "${file}"
  refused 78 "$2" "${prepare_total}"
}

while IFS='|' read -r name change message pinned; do
  bats_test_function --description "a saved snapshot is refused if it ${name}" -- \
    refuses_snapshot "${change}" "${message}" "${pinned}"
done <<'CASES'
does not exist|rm -- "${file}"|/var/backups/etcd/acme.db does not exist|
is truncated|truncate -s 1999 "${file}"|is truncated|
is damaged|dd of="${file}" bs=1 count=1 seek=1000 conv=notrunc 2>/dev/null <<<X|is damaged|
was opened by etcd 3.7|sed -i s/version=3.6.0/version=3.7.0/ "${file}"; update_checksum|storage version 3.7.0|
is from another cluster|sed -i -E s/PGEDGE-[0-9a-f]{8}/PGEDGE-00000000/ "${file}"; update_checksum|belong to different clusters|
has another checksum than the pinned one|in_world saved_snapshot "${file}" 9999|is not the snapshot that the inventory names|yes
CASES

@test "a saved snapshot needs free space and etcdutl" {
  build_world total-loss
  set_state free 100000
  refused 78 'MiB free' "${prepare_total}"
  uninstall etcdutl
  refused 69 'etcdutl is not installed' "${prepare_total}"
}

# bats test_tags=exhaustive
@test "source saved: a survivor accepts an older snapshot at the first attempt, and states the loss" {
  compile_variant saved "${three}" '.recovery.snapshot = {source: "saved", path: "/var/backups/a.db"}'
  build_world saved
  applied saved/host-1/1-prepare.sh "${fenced[@]}"
  assert_line --regexp 'Data loss: .* after revision 4000'
  assert_equal "$(get_revision "$(run_dir host-1)/snapshot.db")" 4000
}

# bats test_tags=exhaustive
@test "source freshest: the higher revision wins" {
  local file="${WORLD}/disk/eu-1/var/backups/pgedge/etcd nightly.db"
  world_after "${five}/eu-1/1-prepare.sh"
  assert_equal "$(get_revision "$(run_dir eu-1)/snapshot.db")" 4321
  build_world "${five}"
  in_world saved_snapshot "${file}" 5000
  pin "${file}"
  apply_script eu-1/1-prepare.sh
  assert_equal "$(get_revision "$(run_dir eu-1)/snapshot.db")" 5000
}

# bats test_tags=exhaustive
@test "data that is older than any backup on the host is restored only if the operator names it" {
  build_world "${three}"
  in_world saved_snapshot "$(here plan-recovery/snapshots/newer.db)" 5000
  touch -d '1 day ago' "$(here plan-recovery/snapshots/newer.db)"
  in_world saved_snapshot "$(here plan-recovery/snapshots/older.db)" 4000
  refused 78 'newer.db is newer than the data to restore: revision 5000' "${prepare}"
  assert_fix "/plan-recovery/snapshots/newer.db'"
  recovered host-1 'Log in to host-2' "${fenced[@]}" --from "/${data}/etcd"
  assert_equal "$(get_revision "$(run_dir host-1)/snapshot.db")" 4321
}

@test "a newer backup is also noticed if the host's etcd is not running" {
  build_world "${three}"
  stop_container host-1
  in_world saved_snapshot "$(here plan-recovery/snapshots/newer.db)" 5000
  fails 78 'newer.db is newer than the data to restore' "${prepare}" "${fenced[@]}"
  assert_not_ran 'docker (swarm init|service scale)'
}

@test "the backup that is suggested for damaged data has the highest revision, not the latest date" {
  build_world "${three}"
  rm -- "$(here etcd/member/snap/db)"
  in_world saved_snapshot "$(here plan-recovery/snapshots/newer.db)" 4200
  touch -d '1 day ago' "$(here plan-recovery/snapshots/newer.db)"
  in_world saved_snapshot "$(here plan-recovery/snapshots/older.db)" 4000
  refused 78 'etcd/member/snap/db' "${prepare}"
  assert_fix '/plan-recovery/snapshots/newer.db'
}
