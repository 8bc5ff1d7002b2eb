#!/usr/bin/env bats
# The lists of changes: what a dry run shows of them, and that a change outside them fails the suite.
load case

@test "a dry run shows the changes of the steps that will run, with run-time values" {
  build_world "${three}"
  allowed "${prepare}" "${fenced[@]}"
  assert_line --regexp ' etcdutl snapshot restore plan-recovery/acme-host-1-[0-9a-f]+-1/snapshot.db '
  assert_line --regexp '! docker swarm init --force-new-cluster [^[]*$'
  refute_line --partial 'docker stack deploy'
}

# bats test_tags=exhaustive
@test "a dry run shows each database's plan, names each service, and hides what needs an option that was not given" {
  world_before "${remove}"
  allowed "${remove}"
  assert_line --partial '2. ! Drop node n2'
  assert_line --regexp 'POST http://192.168.104.1:3000/v1/databases/app.remove_host=host-2, .*: n1 on host-1, n3 on host-3$'
  refute_line --partial 'cancels'
  allowed "${remove}" --cancel-task app
  assert_line --partial '! First cancels its running tasks, and marks it as failed in etcd'

  world_before "${verify}"
  allowed "${verify}"
  assert_line --partial 'docker service update --force ... control-plane_host-2'
}

@test "at the single confirmation, show prints the changes of all four phases" {
  build_world "${three}"
  mkdir -p "${WORLD_MEMORY}"
  WORLD_HOST=host-1 run script --quiet --return --command \
    "'${WORLD_HOME}/enter' bash '${GENERATED}/${three}/recover.sh' ${fenced[*]}" /dev/null <<<$'show\nno'
  assert_ended 3
  assert_output --regexp 'swarm init --force-new-cluster.*2-restore.* mv etcd .*3-rewrite.* etcd --data-dir etcd '
  assert_output --regexp '4-start.* service update --replicas 1 [.]+ control-plane_host-1.*Type yes'
}

@test "a planted change is reported with the comment to add" {
  local recorded="${BATS_TEST_TMPDIR}/recorded" digest
  world_before "${restore}"
  run_function "${restore}" 'docker service scale --detach control-plane_host-3=0; cp -- /etc/passwd /etc/planted'
  assert_success
  # Take the record away from the suite, which would otherwise fail.
  read -r digest _ < <(sha1sum "${WORLD}/tmp/folder/function.sh")
  mkdir "${recorded}"
  mv -- "${WORLD_SUITE}/changes/${digest}".* "${recorded}"
  cd "${TEST_HOME}/.."
  run test/tools/node test/changes/check.ts "${recorded}"
  assert_failure
  assert_line 'host-1/2-restore.sh does not list:  # Change: docker service scale control-plane_host-3=0'
  assert_line 'host-1/2-restore.sh does not list:  # Change: write /etc/planted'
}

# bats test_tags=exhaustive
@test "the changes of a backup with retention, encryption and off-host copies are listed" {
  local recipient
  recipient=$(age-keygen 2>/dev/null | age-keygen -y)
  compile_variant off-host "${three}" \
    ".before = {keep: 1, rsync: \"backup@vault:acme/\", rclone: \"vault:acme\", recipients: [\"${recipient}\"]}"
  WORLD_INTACT=yes build_world off-host
  applied off-host/before/backup.sh@host-1
  pass_time $((25 * 3600))
  clear_journal
  applied off-host/before/backup.sh@host-1
  assert_ran ' rm -- /.*/snapshots/acme-host-1-.*tar$'
  assert_ran ' find .*/encrypted/ .* -delete$'
  assert_ran ' rsync .* backup@vault:acme/$'
  assert_ran ' rclone copy .* vault:acme/$'
}

# bats test_tags=exhaustive
@test "the rehearsal's download of the off-host copy is listed" {
  compile_variant rsync-only "${three}" '.before = {rsync: "backup@vault:acme/", allowUnencrypted: true}'
  WORLD_INTACT=yes build_world rsync-only
  applied rsync-only/before/backup.sh@host-1
  applied rsync-only/before/rehearse.sh@host-1
  assert_ran ' rsync .* backup@vault:acme/.*\.tar .*/copy/$'
}

# bats test_tags=exhaustive
@test "installing and removing the start guard is listed" {
  WORLD_INTACT=yes build_world systemd
  applied systemd/before/install-timer.sh@host-1
  assert [ -e "${WORLD}"/disk/host-1/etc/systemd/system/*.service.d/plan-start-guard.conf ]
  applied systemd/before/install-timer.sh@host-1 --remove
  refute [ -e "${WORLD}"/disk/host-1/etc/systemd/system/*.service.d/plan-start-guard.conf ]
}

# back_up_and_lose FILE takes a backup of host-1 to /root/backup.tar, and then loses every server and that file.
back_up_and_lose() {
  applied "${bundle}/before/backup.sh@host-1"
  cp -- "$(data_path host-1 plan-recovery/snapshots)"/*.tar "${WORLD}/disk/host-1/root/backup.tar"
  lose_hosts host-2 host-3
  replace_machine host-1
  rm -f -- "$1"
}

# bats test_tags=exhaustive
@test "the configuration file that a new systemd machine gets from the backup is listed" {
  local config
  WORLD_INTACT=yes build_world systemd
  config="${WORLD}/disk/host-1$(get_state config-file)"
  back_up_and_lose "${config}"
  applied systemd/host-1/1-prepare.sh "${fenced[@]}" --from /root/backup.tar
  assert [ -s "${config}" ]
}

# bats test_tags=exhaustive
@test "the stack file that a new machine gets from an exported stack is listed" {
  local stack_file="${WORLD}/disk/host-1/root/stack.yaml"
  compile_variant named-stack "${three}" '.swarm.stackFile = "/root/stack.yaml"'
  WORLD_INTACT=yes build_world named-stack
  rm -- "${stack_file}"
  back_up_and_lose "${stack_file}"
  applied named-stack/host-1/1-prepare.sh "${fenced[@]}" --from /root/backup.tar
  assert [ -s "${stack_file}" ]
}
