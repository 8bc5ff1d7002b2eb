#!/usr/bin/env bats
# The data directory has symlinks or mounts, is read-only, is in use, or is not the one that the service uses.
load ../scripts/case

teardown() {
  chattr -i "$(here etcd)" 2>/dev/null || true
  end_world
}

replace_with_symlink() {
  mv -- "$(here "$1")" "${WORLD}/disk/host-1/data/elsewhere"
  ln -s /data/elsewhere "$(here "$1")"
}

# mount_at SOURCE NAME [OPTIONS] mounts it in the data directory of host-1.
mount_at() {
  mkdir -p "$1" "$(here "$2")"
  printf '%s /%s %s\n' "$1" "${data}/$2" "${3:-bind}" >>"${WORLD}/mounts"
}

refuses_symlink() {
  build_world "${three}"
  replace_with_symlink "$1"
  refused 78 'symlink or mount point at: ' "${prepare}"
}

for name in etcd etcd/member etcd/member/snap/db etcd/member/wal certificates generated.config.json; do
  bats_test_function --description "a symlink at ${name} is refused" -- refuses_symlink "${name}"
done

refuses_mount() {
  build_world "${three}"
  mount_at "$(here "$1")" "$1"
  refused 78 'symlink or mount point at: ' "${prepare}"
}

for name in etcd etcd/member/wal certificates plan-recovery; do
  bats_test_function --description "a mount at ${name} is refused" -- refuses_mount "${name}"
done

@test "a symlink or mount that appears after phase 1 is refused" {
  world_before "${restore}"
  mount_at "$(here etcd)" etcd
  refused 78 'symlink or mount point at: ' "${restore}"
  rm -- "${WORLD}/mounts"
  replace_with_symlink certificates
  refused 78 'symlink or mount point at: ' "${restore}"
}

@test "a mount on a returning host is refused before its service is stopped" {
  world_before "${reattach}"
  printf '%s /%s bind\n' "${WORLD}/disk/host-2/${data}/etcd" "${data}/etcd" >"${WORLD}/mounts"
  refused 78 'symlink or mount point at: ' "${reattach}"
}

@test "databases and backups may have disks of their own" {
  build_world "${three}"
  mount_at "$(here instances/db-1)" instances/db-1
  mount_at "$(here plan-recovery/snapshots)" plan-recovery/snapshots
  allowed "${prepare}" "${fenced[@]}"
}

@test "a service that mounts another data directory is refused" {
  build_world "${three}"
  set_state host/host-1/mounted /data/other
  refused 78 "does not mount /${data}" "${prepare}"
  assert_output --partial '/data/other'
}

@test "a moved data directory is refused even if the container has been pruned" {
  build_world "${three}"
  set_state host/host-1/mounted /data/new-disk
  stop_container host-1
  fault 'docker ps --all*' answer ''
  fails 78 "does not mount /${data}, only: /data/new-disk" "${prepare}" "${fenced[@]}"
  assert_not_ran 'docker service scale'
  refused 78 /data/new-disk "${prepare}" # with a leader, the service can be read in the preflight checks
}

@test "a data directory that has moved within a mounted parent is refused" {
  local container='{"Mounts": [{"Source": "/data", "Destination": "/mnt"}], "Config": {"Env": ["PGEDGE_DATA_DIR=/mnt/NAME"]}}'
  build_world "${three}"
  run_function "${prepare}" "require_container_matches_inventory '${container/NAME/new}'"
  assert_refuses 78 "keeps its data in /data/new, not in /${data}"
  run_function "${prepare}" "require_container_matches_inventory '${container/NAME/pgedge/control-plane}'"
  assert_ended 0
}

@test "a service on another API port is refused, because a healthy cluster would look lost" {
  build_world "${three}"
  set_state host/host-1/really-port 3001
  refused 78 'on port 3001, not 3000' "${prepare}"
}

@test "a read-only or immutable data directory is refused" {
  build_world "${three}"
  mount_at "$(here)" '' bind,ro
  refused 78 'is read-only' "${prepare}"
  rm -- "${WORLD}/mounts"
  chattr +i "$(here etcd)" || skip 'no immutable files here'
  refused 78 'is read-only' "${prepare}"
}

@test "etcd/ from another cluster is refused" {
  build_world "${three}"
  sed -i -E 's/PGEDGE-[0-9a-f]{8}/PGEDGE-00000000/' "$(here etcd/member/snap/db)"
  refused 78 'belongs to a different cluster' "${prepare}"
}

@test "data that changes after phase 1 needs a new snapshot" {
  world_before "${restore}"
  printf 'x' >>"$(here etcd/member/wal)/0000000000000000-0000000000000000.wal"
  refused 78 'has changed since phase 1' "${restore}"
  assert_output --partial 'run host-1/1-prepare.sh again'
  applied "${prepare}" "${fenced[@]}"
  applied "${restore}"
}

@test "phase 2 refuses while a process has the database open" {
  world_before "${restore}"
  exec {held}<"$(here etcd/member/snap/db)"
  flock "${held}"
  refused 78 'etcd/member/snap/db open' "${restore}"
}

@test "a container that cannot be inspected is tried five times" {
  build_world "${three}"
  fault 'docker inspect*' fail '1 Error: No such object'
  refused 75 'No such object' "${prepare}"
  assert_equal "$(journal | grep -c 'docker inspect')" 6 # the first only looks for files that the service mounts
}

@test "a mount is found in a data directory whose path has a space" {
  build_world "${five}"
  printf '%s\n' "${WORLD}/tmp /srv/pgedge\\040data/control-plane/etcd/member/wal" >"${WORLD}/mounts"
  refused 78 'mount point at: etcd/member/wal' "${five}/eu-1/1-prepare.sh"
}

@test "the data directory may be a symlink, and a mount behind it is still found" {
  build_world "${three}"
  mv -- "$(here)" "$(here).real"
  ln -s control-plane.real "$(here)"
  allowed "${prepare}" "${fenced[@]}"
  mount_at "$(here etcd)" etcd
  refused 78 'mount point at: etcd' "${prepare}"
}
