#!/usr/bin/env bats
# Phase 1 with --from, using only a bundle that was compiled for another loss. test/backups covers the archive format.
load case

# The cluster was backed up at revision 4321, and has lost quorum at 4322. host-1 has the archives of host-1 and
# host-2 in /root.
setup() {
  bundle="${three}"
  plan="${GENERATED}/${three}/plan.json"
  cache_world back_up_and_lose_quorum
  home="${WORLD}/disk/host-1/root"
}

back_up_and_lose_quorum() {
  local host
  WORLD_INTACT=yes build_world "${three}"
  for host in host-1 host-2; do
    applied "${three}/before/backup.sh@${host}"
    cp -- "$(data_path "${host}" plan-recovery/snapshots)"/*.tar "${WORLD}/disk/host-1/root/${host}.tar"
  done
  in_world write_to_clusters
  lose_hosts host-2 host-3
}

@test "damaged data: the backups are listed, and the advised command restores one" {
  local backup
  reboot_host host-1
  in_world damage_data host-1
  pass_time 7200
  fails 78 "etcd cannot read this host's data" "${prepare}" "${fenced[@]}"
  assert_line --regexp 'Backup: revision 4321, age 2 h .*\.tar$'
  backup=$(sed -n 's/.*Fix: .*--from \([^ ]*\).*/\1/p' <<<"${output}")
  recovered host-1 'Next: host-2/6-reattach.sh' "${fenced[@]}" --from "${backup}"
  assert_line --regexp 'Data loss: .* after revision 4321 .*2 h'
  assert_equal "$(get_revision "$(here etcd/member/snap/db)")" 1000004321
  assert_file_contains "$(run_dir host-1)/before/etcd/member/snap/db" corrupted
}

# bats test_tags=exhaustive
@test "a new machine recovers the cluster from an encrypted archive alone" {
  age-keygen -o "${home}/key" 2>/dev/null
  age-keygen -o "${home}/wrong-key" 2>/dev/null
  age --encrypt --identity "${home}/key" -o "${home}/backup" "${home}/host-1.tar"
  replace_machine host-1
  rmdir -- "$(here)"
  refused 78 'contains no Control Plane data' "${prepare}"
  refused_with 78 'cannot decrypt' "${prepare}" "${fenced[@]}" --from root/backup --identity root/wrong-key
  WORLD_INPUT="${home}/key" recovered host-1 'Log in to host-2' "${fenced[@]}" --from root/backup --identity -
  assert_ran 'docker stack deploy'
  recovered host-2 'Log in to host-3' --swarm-token-file /root/manager-token
  assert_voters host-1 host-2
}

# bats test_tags=exhaustive
@test "a rollback leaves a new machine without the backup's credentials, so that it is not reattached" {
  replace_machine host-1
  recovered host-1 'Log in to host-2' "${fenced[@]}" --from root/host-1.tar
  applied "${three}/rollback.sh@host-1" --drop-writes-since-restore
  assert_line --partial 'This machine has no data of the old cluster'
  assert_line --regexp 'Then start the servers of the old cluster: docker service scale --detach [^ ]+host-2=1 [^ ]+host-3=1$'
  assert [ -s "$(run_dir host-1)/undone/installed-generated.config.json" ]
  refute [ -e "$(here certificates)" ]
  refused 78 'contains no Control Plane data' "${prepare}" "${fenced[@]}"
  recovered host-1 'Log in to host-2' "${fenced[@]}" --from root/host-1.tar
}

@test "a host that had lost only its configuration keeps its credentials after a rollback" {
  save_data_tree host-1
  rm -- "$(here generated.config.json)"
  applied "${prepare}" "${fenced[@]}" --from /root/host-1.tar
  applied "${restore}"
  applied "${undo}"
  assert_line --partial 'Then start the servers of the old cluster'
  assert_same_data_tree host-1
}

@test "a new machine is sent to a running server before it is offered a backup" {
  replace_machine host-1
  set_control_plane host-2 stuck
  refused 75 'contains no Control Plane data, but etcd is running on host-2' "${prepare}"
  assert_fix 'on host-2, run bash recover.sh'
}

@test "a truncated archive, or one without this host's credentials, changes nothing on a new machine" {
  replace_machine host-1
  refused_with 78 "has host-1's credentials" "${prepare}" "${fenced[@]}" --from /root/host-2.tar
  truncate -s 9000 "${home}/host-1.tar"
  refused_with 78 'is truncated' "${prepare}" "${fenced[@]}" --from /root/host-1.tar
}

@test "another host's archive supplies only the snapshot, and newer local data is pointed out" {
  save_data_tree host-1
  applied "${prepare}" "${fenced[@]}" --from /root/host-2.tar
  assert_line --regexp 'WARNING: .*newer data \(revision 4322\)'
  assert_equal "$(get_revision "$(run_dir host-1)/snapshot.db")" 4321
  assert_same_data_tree host-1
}

@test "damaged certificates are replaced from the archive, and a rollback puts them back" {
  : >"$(here certificates/etcd-user.key)"
  save_data_tree host-1
  applied "${prepare}" "${fenced[@]}" --from /root/host-1.tar
  assert [ -s "$(here certificates/etcd-user.key)" ]
  applied "${restore}"
  applied "${undo}"
  assert_same_data_tree host-1
}

# bats test_tags=exhaustive
@test "the chosen backup is remembered across a reboot, and cannot be changed after phase 2" {
  applied "${prepare}" "${fenced[@]}" --from /root/host-1.tar
  reboot_host host-1
  applied "${prepare}" "${fenced[@]}"
  applied "${restore}"
  assert_equal "$(get_revision "$(here etcd/member/snap/db)")" 1000004321
  refused_with 78 'phase 2 has already restored /root/host-1.tar' "${prepare}" "${fenced[@]}" --from /root/host-2.tar
}

@test "a backup is refused while a running server has newer data" {
  stop_container host-1
  set_control_plane host-2 stuck
  refused_with 78 'host-2 has newer data: revision 4322, against 4321' "${prepare}" --fenced host-3 --from /root/host-1.tar
}

@test "a backup with a server that the inventory lacks is refused until that server is fenced too" {
  WORLD_INTACT=yes build_world "${three}"
  add_member old 8
  applied "${three}/before/backup.sh@host-1"
  cp -- "$(here plan-recovery/snapshots)"/*.tar "${home}/host-1.tar"
  lose_hosts host-2 host-3
  replace_machine host-1
  refused_with 78 'host-8 was a voting member' "${prepare}" "${fenced[@]}" --from /root/host-1.tar
  allowed "${prepare}" "${fenced[@]}" --fenced host-8 --from /root/host-1.tar
}

# bats test_tags=exhaustive
@test "a survivor that has left its Swarm keeps its data, and takes the stack from the latest archive" {
  in_world leave_swarm host-1
  recovered host-1 'Log in to host-2' "${fenced[@]}"
  assert_ran 'docker stack deploy'
  assert_equal "$(get_revision "$(here etcd/member/snap/db)")" 1000004322
}

# bats test_tags=exhaustive
@test "a backup saves etcd before it asks a database, and again only for a new baseline" {
  local snapshot="${three}/before/backup.sh@host-1"
  WORLD_INTACT=1 build_world "${three}"
  applied "${snapshot}"
  assert_output --regexp 'Saved: .*Record each database.*Saved: '
  assert_equal "$(compgen -G "$(data_path host-1)/plan-recovery/snapshots/*.tar" | wc -l)" 1
  applied "${snapshot}"
  refute_output --regexp 'Saved: .*Saved: '
}
