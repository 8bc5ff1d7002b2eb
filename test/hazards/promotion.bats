#!/usr/bin/env bats
# A restored etcd may predate a failover. Node n1 has a primary and a replica here, and no committed row may be lost.
load ../scripts/case
load replicas

# Restores a backup from before a failover. Further arguments go to recover.sh.
restore_stale_backup() {
  applied "${bundle}/before/backup.sh@host-1"
  in_world fail_over
  lose_quorum
  backup=$(compgen -G "$(data_path host-1)/plan-recovery/snapshots/*.tar")
  recovered host-1 'Log in to host-2' "${fenced[@]}" --from "${backup#"${WORLD}/disk/host-1"}" "$@"
}

finish_recovery() {
  if (($# == 0)); then recovered host-1 'The recovery is finished'; else undecided app; fi
  assert_line --regexp "app +${1:-ok} +2/2 +1/1 +2/2"
  refute [ -e "$(data_path host-1 plan-recovery/holds/app:n1)" ]
}

# bats test_tags=exhaustive
@test "a stale backup: the old primary returns first, and the one that took over is promoted" {
  with_replica "${three}" host-2 host-3
  restore_stale_backup
  recovered host-2 'Log in to host-3'
  assert_output --partial 'app:n1 stays read-only until app-n1-host3 on host-3 is back'
  assert_held
  reboot_host host-2
  assert_held
  recovered host-3 'Log in to host-1'
  assert_primary host-3 '0 1 2 3 4'
  finish_recovery
  assert_equal "$(get_rows host-2)" '0 1 2 3 4'
}

# bats test_tags=exhaustive
@test "a stale backup: the instance that took over returns first, and waits too" {
  with_replica "${three}" host-3 host-2
  restore_stale_backup
  recovered host-2 'Log in to host-3'
  assert_held
  recovered host-3 'Log in to host-1'
  assert_primary host-2 '0 1 2 3 4'
}

# bats test_tags=exhaustive
@test "a stale backup: the old primary on the recovery host is held before the token window opens" {
  compile_variant three-on-systemd "${three}" '.orchestrator = "systemd" | del(.swarm)'
  with_replica three-on-systemd host-1 host-2
  restore_stale_backup
  assert_order 'etcdctl .*txn' 'etcd .*0\.0\.0\.0'
  assert_held
  recovered host-2 'Log in to host-3'
  assert_primary host-2 '0 1 2 3 4'
}

# bats test_tags=exhaustive
@test "a replica that the backup does not know is reported for repair" {
  with_replica "${three}" host-1 host-2
  restore_stale_backup
  mkdir -p "$(data_path host-2 instances/new/configs)"
  printf 'name: app-n2-new\nscope: app:n2\n' >"$(data_path host-2 instances/new/configs/patroni.yaml)"
  recovered host-2 'Log in to host-3'
  recovered host-3 'Log in to host-1'
  finish_recovery REPAIR
  assert_output --partial 'app-n2-new on host-2 was added after the backup'
}

# bats test_tags=exhaustive
@test "a survivor that was off during a failover holds its old primary" {
  with_replica "${three}" host-1 host-2
  switch_off host-1
  in_world fail_over
  lose_quorum
  recovered host-1 'Log in to host-2' "${fenced[@]}" --no-partition
  assert_held
  recovered host-2 'Log in to host-3'
  assert_primary host-2 '0 1 2 3 4'
}

# bats test_tags=exhaustive
@test "--hold-promotions holds a primary although the survivor looks current" {
  with_replica "${three}" host-1 host-2
  lose_quorum
  recovered host-1 'Log in to host-2' "${fenced[@]}" --hold-promotions
  assert_held
  recover host-1 --status --hold-promotions
  assert_output --partial 'the API is up'
  refute_output --partial 'has no effect'
}

# bats test_tags=exhaustive
@test "--hold-promotions warns if quorum was restored without it" {
  promote_replica "${three}"
  recover host-1 --status --hold-promotions
  assert_output --partial 'WARNING: --hold-promotions has no effect'
}

@test "a survivor that was cut off unnoticed: the replica that took over is set aside, not rewound" {
  with_replica "${three}" host-1 host-2
  cp -a "${WORLD}/state/keys/old" "${WORLD}/tmp/keys"
  in_world fail_over
  lose_quorum
  cp -a "${WORLD}/tmp/keys/." "${WORLD}/state/keys/old"
  recovered host-1 'Log in to host-3' "${fenced[@]}" --no-partition
  recovered host-2 'Log in to host-3'
  assert_equal "$(get_rows host-2 'pgdata.set-aside-*')" '0 1 2 3 4'
}

# bats test_tags=exhaustive
@test "with current data, a primary that survived is not held, and its replica rejoins as it is" {
  with_replica "${three}" host-1 host-2
  lose_quorum
  recovered host-1 'Log in to host-3' "${fenced[@]}" --no-partition
  assert_not_ran 'put /patroni'
  assert_primary host-1 '0 1'
  recovered host-2 'Log in to host-3'
  refute_output --partial set-aside
  recovered host-3 'Log in to host-1'
  finish_recovery
}

@test "with current data, phase 4 promotes the replica of a fenced primary, which later follows it" {
  with_replica "${three}" host-2 host-1
  lose_quorum
  recovered host-1 'Log in to host-3' "${fenced[@]}" --no-partition
  assert_output --regexp 'Part: Restoring quorum.*4-start.*Part: Promotion.*Promoting app-n1-host1'
  assert_equal "$(grep -c 'Part: ' <<<"${output}")" 2
  in_world commit_row
  assert_primary host-1 '0 1 2'
  recovered host-2 'Log in to host-3'
  refute_output --partial set-aside
  assert_equal "$(get_rows host-2)" '0 1 2'
}

# bats test_tags=exhaustive
@test "run by hand, phase 4 and the reattachment start the promote script" {
  with_replica "${three}" host-2 host-1
  lose_quorum
  applied "${prepare}" "${fenced[@]}" --no-partition
  applied "${restore}"
  applied "${rewrite}"
  applied "${start}"
  assert_output --regexp 'databases/promote\.sh.*Promoting app-n1-host1.*Done\. Next: continue'
  refute_output --partial 'continue with bash recover.sh'
  assert_primary host-1 '0 1'
  switch_on host-2
  applied "${three}/host-2/6-reattach.sh"
  assert_output --regexp 'databases/promote\.sh.*app-n1-host2 may rejoin'
}

# bats test_tags=exhaustive
@test "a promotion outlasts connections that fail for a while" {
  local query
  with_replica "${three}" host-2 host-1
  lose_quorum
  for query in "'has_slot'" pg_copy_logical_replication_slot 'ALTER SYSTEM SET' setval 'ALTER SYSTEM RESET'; do
    fault "docker exec *${query}*" fail '2 psql: error: No route to host' 3
  done
  recovered host-1 'Log in to host-3' "${fenced[@]}" --no-partition
  assert_line --partial 'app-n1-host1 is now the primary of app:n1'
  assert_primary host-1 '0 1'
}

# bats test_tags=exhaustive
@test "a subscription is not moved while the query of its exact position fails" {
  with_replica "${three}" host-2 host-1
  lose_quorum
  recovered host-1 'Log in to host-3' "${fenced[@]}" --no-partition
  set_state host/host-1/no-slots yes
  set_state host/host-3/has-applied yes # without such a commit, there is no position to ask for
  fault 'docker exec *SELECT spock.get_lsn_from_commit_ts((?plan_recovery_*' fail '2 server closed the connection'
  fault 'docker exec *SET plan.position*' run ': >"${WORLD}/moved"'
  prepare_machine host-3/6-reattach.sh
  run_script "${three}/host-3/6-reattach.sh" --apply "${OPTIONS_FOR[@]}"
  assert_failure
  assert_output --partial 'the subscription of n2 has not been repositioned'
  refute [ -e "${WORLD}/moved" ]
}

# bats test_tags=exhaustive
@test "a held node stays held if the promote script is missing, and the operator is told" {
  cp -r -- "${GENERATED}/${three}" "${GENERATED}/without-promote"
  rm -- "${GENERATED}"/without-promote/databases/promote.sh
  with_replica without-promote host-2 host-1
  lose_quorum
  applied without-promote/host-1/1-prepare.sh "${fenced[@]}" --no-partition
  applied without-promote/host-1/2-restore.sh
  applied without-promote/host-1/3-rewrite.sh
  fails 69 'databases/promote.sh is missing' without-promote/host-1/4-start.sh
  assert_held
}

# bats test_tags=exhaustive
@test "a row that the fenced primary had not sent is set aside, and verification asks for the repair" {
  with_replica "${three}" host-2 host-1
  in_world commit_row unsent
  lose_quorum
  recovered host-1 'Log in to host-3' "${fenced[@]}" --no-partition
  assert_output --partial 'At risk: any commit that only app-n1-host2 on host-2 has'
  switch_on host-2
  pass_time 60
  assert_equal "$(get_rows host-2)" '0 1 2'
  recovered host-2 'Log in to host-3'
  assert_equal "$(get_rows host-2 'pgdata.set-aside-*')" '0 1 2'
  recovered host-3 'Log in to host-1'
  finish_recovery REPAIR
  recovered host-1 'The recovery is finished' --accept "$(get_acceptance_id)"
  finish_recovery
}

# bats test_tags=exhaustive
@test "a fenced primary is rewound if its unsent commits came from a node that still has them" {
  with_replica "${three}" host-2 host-1
  in_world commit_row unsent
  set_state replicated-commits yes
  lose_quorum
  recovered host-1 'Log in to host-3' "${fenced[@]}" --no-partition
  recovered host-2 'Log in to host-3'
  assert_line --partial 'app-n1-host2 is rewound instead of copied afresh'
  refute_output --partial set-aside
}

# bats test_tags=exhaustive
@test "a fenced primary whose unsent commits are not found on their node is set aside without an alarm" {
  with_replica "${three}" host-2 host-1
  in_world commit_row unsent
  set_state replicated-commits yes
  set_state originals-lost yes
  lose_quorum
  recovered host-1 'Log in to host-3' "${fenced[@]}" --no-partition
  recovered host-2 'Log in to host-3'
  assert_output --partial 'had applied recent commits of other nodes'
  refute_output --partial 'had commits'
  assert_equal "$(get_rows host-2 'pgdata.set-aside-*')" '0 1 2'
}

# bats test_tags=exhaustive
@test "an empty mount point does not pass for an instance without commits" {
  local directory
  with_replica "${three}" host-2 host-1
  in_world commit_row unsent
  lose_quorum
  recovered host-1 'Log in to host-3' "${fenced[@]}" --no-partition
  directory=$(data_path host-2 instances/db-1)
  mv -- "${directory}/pgdata" "${WORLD}/tmp/unmounted"
  recovered host-2 'Log in to host-3'
  assert_output --partial 'pgdata is missing. Mount its disk'
  mv -T -- "${WORLD}/tmp/unmounted" "${directory}/pgdata"
  recovered host-2 'Log in to host-3'
  assert_equal "$(get_rows host-2 'pgdata.set-aside-*')" '0 1 2'
}

# bats test_tags=exhaustive
@test "a replica that lacks what the fenced primary had published is not promoted" {
  with_replica "${three}" host-2 host-1
  set_state stuck/app-n1-host1 yes
  in_world write_to_clusters
  lose_quorum
  recovered host-1 'Log in to host-2' "${fenced[@]}" --no-partition
  assert_held
}

# bats test_tags=exhaustive
@test "--promote goes on without an absent instance, whose data is set aside when it returns" {
  with_replica "${three}" host-1 host-2
  restore_stale_backup
  assert_output --partial 'To promote without it: bash recover.sh --promote app'
  recover host-1 --status
  assert_line --regexp 'app:n1 +read-only .* its instance on host-2$'
  refute_output --partial 'Next: databases/promote'
  refused_with 64 '--promote names ap,' "${three}/databases/promote.sh@host-1" --promote ap
  allowed "${three}/databases/promote.sh@host-1" --finish-only
  assert_output --partial 'Cannot be undone: sequences may skip values'
  refute_output --partial 'promoting a replica'
  allowed "${three}/databases/promote.sh@host-1" --promote app
  assert_output --partial 'Cannot be undone: promoting a replica'
  assert_output --partial 'At risk: any commit that only app-n1-host2 on host-2 has'
  assert_held
  applied "${three}/databases/promote.sh@host-1" --promote app
  assert_primary host-1 '0 1'
  recovered host-2 'Log in to host-3'
  assert_equal "$(get_rows host-2 'pgdata.set-aside-*')" '0 1 2 3 4'
  assert_equal "$(get_rows host-2)" '0 1'
}

# bats test_tags=exhaustive
@test "after --promote, the recovery goes on where a server is down" {
  with_replica "${three}" host-1 host-2
  restore_stale_backup
  recovered host-1 'Log in to host-3' --promote app
  assert_primary host-1 '0 1'
}

# bats test_tags=exhaustive
@test "--promote fails for a node whose instances are all away, and says where to continue" {
  with_replica "${three}" host-2 host-3
  restore_stale_backup
  recover host-1 --yes --promote app
  assert_ended 75
  assert_output --regexp 'app:n1 +down .*Log in to host-2'
  assert_held
}

# bats test_tags=exhaustive
@test "--replace does not wait for an instance whose disk is lost" {
  with_replica "${three}" host-1 host-3
  restore_stale_backup
  recovered host-2 'Log in to host-3'
  recover host-1 --yes --replace host-3
  assert_output --partial 'Promoting app-n1-host1'
  assert_primary host-1 '0 1'
}

# bats test_tags=exhaustive
@test "a removal does not wait for the primary of a held node" {
  with_replica "${three}" host-1 host-3
  restore_stale_backup
  recovered host-2 'Log in to host-3'
  fails 75 'database app has no primary on n1, because promotions are held' \
    "${three}/host-1/5-remove.sh:host-3"
  refute_output --partial 'Waiting for the remaining nodes'
  assert_held
}

# bats test_tags=exhaustive
@test "an instance that runs but does not answer is waited for, and then reported" {
  with_replica "${three}" host-1 host-2
  restore_stale_backup
  set_state host/host-2/mute-postgres yes
  : >"${WORLD}/oversleep"
  recovered host-2 'Log in to host-3'
  assert_output --partial 'because app-n1-host2 on host-2 has not answered'
  assert_held
}

# bats test_tags=exhaustive
@test "the hold of a node that has been removed is dropped" {
  with_replica "${three}" host-2 host-3
  restore_stale_backup
  rm -- "${WORLD}"/state/instance/app-n1-*
  applied "${three}/databases/promote.sh@host-1"
  assert_ran 'etcdctl .*del /patroni/app:n1/leader'
  already_done "${three}/databases/promote.sh@host-1"
}

# promote_replica BUNDLE: the replica on host-1 is promoted, and commits a row that the old primary lacks.
promote_replica() {
  with_replica "$1" host-2 host-1
  lose_quorum
  recovered host-1 'Log in to host-3' "${fenced[@]}" --no-partition
  in_world commit_row
}

# bats test_tags=exhaustive
@test "after a rollback, the old primary is not promoted over the one that took over" {
  promote_replica "${three}"
  mv -- "$(run_dir host-1)/nodes" "${BATS_TEST_TMPDIR}/"
  refused_with 78 'might promote an outdated instance' "${undo}" --drop-writes-since-restore
  mv -- "${BATS_TEST_TMPDIR}/nodes" "$(run_dir host-1)/"
  applied "${undo}" --drop-writes-since-restore
  assert_output --partial 'the original etcd data could promote app-n1-host2'
  local start_command
  start_command=$(grep -o 'docker service scale --detach .*=1$' <<<"${output}")
  switch_on host-2
  run -0 on_machine host-1 -c "DOCKER_HOST=unix:///run/docker.sock DOCKER_CONFIG=/nonexistent ${start_command}"
  settle
  recovered host-1 'The rollback is finished'
  assert_primary host-1 '0 1 2'
  assert_equal "$(get_rows host-2)" '0 1 2'
}

# bats test_tags=exhaustive
@test "on systemd, a rollback refuses until the old primary is known to be stopped" {
  compile_variant three-on-systemd "${three}" '.orchestrator = "systemd" | del(.swarm)'
  promote_replica three-on-systemd
  refused_with 78 'app-n1-host2 must be stopped' "${bundle}/rollback.sh@host-1" --drop-writes-since-restore
  assert_fix 'systemctl disable --now patroni-app-n1-host2'
  applied "${bundle}/rollback.sh@host-1" --drop-writes-since-restore --stopped app-n1-host2
  assert [ -e "$(data_path host-1 plan-recovery/holds/app:n1)" ]
}

@test "a new machine cannot start the old one's instance, so the operator promotes without it" {
  local archive="${BATS_TEST_TMPDIR}/backup.tar"
  compile_variant three-on-systemd "${three}" '.orchestrator = "systemd" | del(.swarm)'
  with_replica three-on-systemd host-1 host-2
  applied "${bundle}/before/backup.sh@host-1"
  cp -- "$(data_path host-1 plan-recovery/snapshots)"/*.tar "${archive}"
  lose_quorum
  replace_machine host-1
  cp -- "${archive}" "${WORLD}/disk/host-1/root/"
  recovered host-1 'Log in to host-' "${fenced[@]}" --from /root/backup.tar
  switch_on host-2
  recover host-2 --yes
  fails 75 'these nodes still have no primary: app:n1' "${bundle}/databases/promote.sh@host-1"
  assert_line --partial 'Only if that data is lost for good, promote without it: bash recover.sh --promote app'
  applied "${bundle}/databases/promote.sh@host-1" --promote app
  assert_primary host-2 '0 1'
}

# bats test_tags=exhaustive
@test "after a rollback on a new machine, a server of the old cluster starts the stopped instances" {
  local rows archive="${BATS_TEST_TMPDIR}/backup.tar"
  compile_variant three-on-systemd "${three}" '.orchestrator = "systemd" | del(.swarm)'
  compile_variant host-2-on-systemd "${three}" '.orchestrator = "systemd" | del(.swarm)
    | .hosts[0].state = "returning" | .hosts[1].state = "alive" | .recovery.host = "host-2"'
  with_replica three-on-systemd host-3 host-2
  applied "${bundle}/before/backup.sh@host-1"
  cp -- "$(data_path host-1 plan-recovery/snapshots)"/*.tar "${archive}"
  in_world fail_over
  lose_quorum
  replace_machine host-1
  cp -- "${archive}" "${WORLD}/disk/host-1/root/"
  recovered host-1 'Log in to host-2' "${fenced[@]}" --from /root/backup.tar
  switch_on host-2
  applied "${bundle}/databases/promote.sh@host-1" --promote app
  in_world commit_row
  rows=$(get_rows host-2)
  set_state stopped/app-n1-host3 ''
  applied "${bundle}/rollback.sh@host-1" --drop-writes-since-restore --stopped app-n1-host3
  assert_line --partial 'copy holds/ and stopped/ from'

  mkdir -p -- "$(data_path host-2 plan-recovery)"
  cp -R -- "$(data_path host-1 plan-recovery)"/{holds,stopped} "$(data_path host-2 plan-recovery)"
  switch_on host-3
  pass_time 60
  bundle='host-2-on-systemd'
  recover host-2 --yes --replace host-1
  assert_line --partial 'Now run on host-3: systemctl enable --now patroni-app-n1-host3'
  run on_machine host-3 -c 'systemctl enable --now patroni-app-n1-host3'
  recovered host-2 'Log in to host-1' --replace host-1
  assert_primary host-2 "${rows}"
  assert_equal "$(get_rows host-3)" "${rows}"
}

# bats test_tags=exhaustive
@test "on systemd, a rollback stops an outdated instance on its own host, and the next recovery starts it" {
  compile_variant three-on-systemd "${three}" '.orchestrator = "systemd" | del(.swarm)'
  with_replica three-on-systemd host-1 host-2
  restore_stale_backup
  switch_on host-2
  applied "${bundle}/databases/promote.sh@host-1"
  applied "${bundle}/rollback.sh@host-1" --drop-writes-since-restore
  assert_ran 'systemctl disable --now patroni-app-n1-host1'
  switch_off host-2
  recovered host-1 'Log in to host-2' "${fenced[@]}"
  assert_ran 'systemctl enable --now patroni-app-n1-host1'
  assert_held
}

# bats test_tags=exhaustive
@test "a rollback leaves the instances alone if the primary has not changed" {
  with_replica "${three}" host-1 host-2
  lose_quorum
  recovered host-1 'Log in to host-3' "${fenced[@]}" --no-partition
  applied "${undo}" --drop-writes-since-restore
  assert_not_ran 'service scale .*postgres'
}
