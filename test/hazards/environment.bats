#!/usr/bin/env bats
# The user, the shell and the copy with which a script is run.
load ../scripts/case

@test "the scripts and recover.sh must run as root" {
  build_world "${three}"
  find_script "${prepare}"
  # The unprivileged user has to read the commands and the script.
  chmod a+X "${BATS_RUN_TMPDIR}" "${WORLD_SUITE%/*}" "${WORLD_SUITE}"
  chmod a+rX "${WORLD_SUITE}/bundles"
  chmod -R a+rX "${WORLD_SUITE}"/{bin,tools,world,bundles/"${three}"}
  run on_machine host-1 -c 'exec setpriv --reuid=65534 --clear-groups bash "$0" --apply' "${SCRIPT}"
  assert_refuses 77 'must run as root'
  run on_machine host-1 -c 'exec setpriv --reuid=65534 --clear-groups bash "$0" --yes' "${SCRIPT%/*/*}/recover.sh"
  assert_refuses 77 "sudo bash ${SCRIPT%/*/*}/recover.sh --yes"
}

@test "bash -x does not reveal passwords" {
  build_world "${three}"
  find_script "${prepare}"
  run on_machine host-1 -x "${SCRIPT}" --fenced host-2,host-3
  assert_ended 3
  refute_output --partial 'secret'
}

@test "a truncated script does nothing" {
  local length part
  build_world "${three}"
  find_script "${prepare}"
  length=$(wc -l <"${SCRIPT}")
  for part in 3 2; do
    head -n "$((length * (part - 1) / part))" -- "${SCRIPT}" >"${WORLD}/tmp/half.sh"
    unchecked_run on_machine host-1 "${WORLD}/tmp/half.sh" --apply # bash reports a syntax error
    assert_equal "$(journal)" ''
  done
  # All but its last line.
  head -n -1 -- "${SCRIPT}" >"${WORLD}/tmp/half.sh"
  run on_machine host-1 "${WORLD}/tmp/half.sh" --apply
  assert_equal "$(changes)" ''
}

# bats test_tags=exhaustive
@test "the caller's proxies, Docker context, variables and functions have no effect" {
  build_world "${three}"
  WORLD_SHELL_ENV=('HTTPS_PROXY=http://127.0.0.1:9' 'DOCKER_CONTEXT=other' 'DOCKER_HOST=tcp://192.0.2.1:2375'
    'ETCDCTL_ENDPOINTS=https://192.0.2.1:2379' 'ETCD_NAME=other' 'CURL_HOME=/root' 'GREP_OPTIONS=-v'
    'JQ_COLORS=1' 'IFS=x' 'BASH_FUNC_docker%%=() { echo wrong; }'
    'BASH_FUNC_exec%%=() { echo wrong; }' 'BASH_FUNC_curl%%=() { echo wrong; }' 'CLEAN=1' 'CDPATH=/')
  applied "${prepare}" "${fenced[@]}"
  refute_output --partial 'wrong'
  WORLD_SHELL_ENV=('POSIXLY_CORRECT=1')
  applied "${prepare}" "${fenced[@]}"
}

@test "a closed terminal or pager does not stop a script" {
  build_world "${three}"
  find_script "${prepare}"
  run on_machine host-1 -c 'bash "$0" --apply --fenced host-2,host-3 >/dev/full' "${SCRIPT}"
  assert_ended 0
  assert_sound
  run on_machine host-1 -c 'bash "$0" --apply | head -n 1; exit "${PIPESTATUS[0]}"' \
    "${GENERATED}/${restore}"
  assert_ended 0
  assert_sound
}

@test "a script with Windows line endings, or piped into bash, does nothing" {
  build_world "${three}"
  sed 's/$/\r/' "${GENERATED}/${prepare}" >"${WORLD}/tmp/copy"
  run on_machine host-1 "${WORLD}/tmp/copy" --apply
  assert_ended 64
  assert_output --partial 'Copy this file again unchanged'
  run on_machine host-1 -c 'bash -s -- --apply <"$0"' "${GENERATED}/${prepare}"
  assert_ended 64
  assert_equal "$(journal)" ''
}

@test "the restored data gets the original's SELinux label" {
  world_before_full_restore
  mkdir -p "${WORLD}/selinux"
  echo 1 >"${WORLD}/selinux/enforce"
  echo "${WORLD}/selinux /sys/fs/selinux" >"${WORLD}/mounts"
  fault 'chcon *' answer '' 1
  applied "${restore}"
  assert_ran 'chcon -R --reference=etcd '
}
