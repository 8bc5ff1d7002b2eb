#!/usr/bin/env bats
# The snapshot that the inventory names.
load ../scripts/case

prepare_total=total-loss/01-prepare-on-node-1.sh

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
  applied saved/01-prepare-on-host-1.sh "${fenced[@]}"
  assert_line --regexp 'Data loss: .* after revision 4000'
  assert_equal "$(get_revision "$(run_dir host-1)/snapshot.db")" 4000
}

@test "source freshest: the higher revision wins" {
  local file="${WORLD}/disk/eu-1/var/backups/pgedge/etcd nightly.db"
  world_after "${five}/01-prepare-on-eu-1.sh"
  assert_equal "$(get_revision "$(run_dir eu-1)/snapshot.db")" 4321
  build_world "${five}"
  in_world saved_snapshot "${file}" 5000
  pin "${file}"
  apply_script 01-prepare-on-eu-1.sh
  assert_equal "$(get_revision "$(run_dir eu-1)/snapshot.db")" 5000
}
