#!/usr/bin/env bats
# Starting jq and logging in to etcd take most of the scripts' own time. Unlike that time, their counts are the same on any machine.
load case

count_starts_on() {
  local home="${WORLD}/disk/$1/root" tool
  mkdir -p "${home}/tools"
  for tool in jq etcdctl; do
    # shellcheck disable=SC2016  # expanded by the wrapper
    printf '#!/bin/bash\necho "%s $*" >>/root/starts\nPATH="${PATH#*:}" exec %s "$@"\n' "${tool}" "${tool}" >"${home}/tools/${tool}"
    chmod +x "${home}/tools/${tool}"
  done
}

assert_starts_at_most() {
  local tool="$1" limit="$2" count
  count=$(cat -- "${WORLD}"/disk/*/root/starts | grep -c "^${tool} ")
  ((count <= limit)) || fail "${tool} was started ${count} times, and may be started ${limit} times"
}

@test "a recovery and its --status start few programs" {
  local host
  compile_variant counting "${three}" '.recovery.tools.directory = "/root/tools"'
  build_world counting
  for host in host-{1,2,3}; do count_starts_on "${host}"; done
  recovered host-1 'Log in to host-2' "${fenced[@]}" --no-partition
  recovered host-2 'Log in to host-3'
  recovered host-3 'Log in to host-1'
  recovered host-1 'The recovery is finished'
  assert_starts_at_most jq 250

  rm -- "${WORLD}"/disk/*/root/starts
  recover host-1 --status
  assert_success
  assert_starts_at_most jq 58
  assert_starts_at_most etcdctl 4
}

# bats test_tags=exhaustive
@test "the check starts jq no more often on a host with many backups" {
  local number
  compile_variant counting "${three}" '.recovery.tools.directory = "/root/tools"'
  WORLD_INTACT=yes build_world counting
  applied counting/before/backup.sh@host-1
  for number in {10..49}; do
    cp -- "$(here plan-recovery/snapshots)"/*-1.tar "$(here plan-recovery/snapshots)/acme-host-1-20200101T0000${number}Z-${number}.tar"
  done
  lose_hosts host-2 host-3
  count_starts_on host-1
  allowed counting/check.sh@host-1 --skip-forecast
  assert_starts_at_most jq 60
}
