#!/usr/bin/env bats
# Tools that travel with the bundle are verified, and then take precedence over the host's.
load ../scripts/case

setup_file() {
  local name tools="${BATS_FILE_TMPDIR}/tools"
  mkdir -p "${tools}"
  for name in etcd etcdctl etcdutl; do
    cp -- "${WORLD_HOME}/fake" "${tools}/${name}"
    printf '# %s\n' "${name}" >>"${tools}/${name}"
  done
  cp -- "${WORLD_SUITE}/tools/"{age,jq} "${tools}/"
  printf '#!/bin/sh\necho ace version 2.1.0\n' >"${tools}/ace"
  "${TEST_HOME}/tools/node" "${TEST_HOME}/scripts/with-tools.ts" "${GENERATED}/${three}" "${tools}" \
    "${BATS_FILE_TMPDIR}/bundles/${three}"
  # The tools here are for amd64, whatever this computer is.
  # shellcheck disable=SC2016 # for the stand-in's shell
  printf '#!/bin/sh\nif [ "$1" = -r ]; then echo 6.1.0; else echo x86_64; fi\n' >"${WORLD_SUITE}/bin/uname"
  chmod 755 "${WORLD_SUITE}/bin/uname"
}

setup() {
  # The world comes first, because building it replaces its directory.
  build_world "${three}"
  GENERATED="${WORLD}/carried"
  mkdir -p "${GENERATED}"
  cp -a -- "${BATS_FILE_TMPDIR}/bundles/${three}" "${GENERATED}/"
  TOOLS="${GENERATED}/${three}/tools/amd64"
}

# bats test_tags=exhaustive
@test "the scripts and recover.sh work with the bundled tools alone" {
  local name
  for name in etcd etcdctl etcdutl jq; do uninstall "${name}"; done
  recover host-1 --json --verbose
  assert_ended 3
  assert_output --partial '"state": "here"'
  assert_output --partial "Using the bundled tools in ${TOOLS}"
  applied "${prepare}" "${fenced[@]}"
  applied "${restore}"
}

@test "recover.sh hashes the tools once for all the scripts that it runs" {
  recover host-1 --status --verbose
  assert_ended 3
  run grep -c 'Verifying the bundled tools' <<<"${output}"
  assert_output 1
}

@test "the tools are hashed again if their change times cannot be read" {
  sed -i "s/get_file_attributes '%p %D/false &/" "${GENERATED}/${three}/"*.sh
  sed -i '/\.sh$/d' "${GENERATED}/${three}/SHA256SUMS"
  recover host-1 --status --verbose
  assert_ended 3
  run grep -c 'Verifying the bundled tools' <<<"${output}"
  assert [ "${output}" -gt 1 ]
}

@test "a tool that changes after recover.sh has verified it is refused" {
  local overwrite="printf x 1<>${TOOLS}/ace" # keeps its inode and size
  sed -i "s|^  open_summary_file\$|&; ${overwrite}|" "${GENERATED}/${three}/recover.sh"
  sed -i '/ recover.sh$/d' "${GENERATED}/${three}/SHA256SUMS"
  recover host-1 --status
  assert_ended 69
  assert_output --partial 'are not the reviewed tools'
}

@test "without tools/, the host's tools are used" {
  rm -r -- "${TOOLS%/*}"
  allowed "${prepare}" "${fenced[@]}"
  assert_output --partial "has no tools/amd64: using this host's tools"
}

@test "a changed or missing tool is refused before its first use" {
  printf 'touch %q\n' "${WORLD}/used" >>"${TOOLS}/etcdctl"
  refused 69 'are not the reviewed tools' "${prepare}"
  rm -- "${TOOLS}/etcdctl"
  refused 69 'are not the reviewed tools' "${prepare}"
  assert [ ! -e "${WORLD}/used" ]
}

@test "an extra file in tools/ is refused, because it would shadow a command" {
  printf '#!/bin/sh\ntouch %q\n' "${WORLD}/used" >"${TOOLS}/awk"
  chmod 755 "${TOOLS}/awk"
  refused 69 'are not the reviewed tools' "${prepare}"
  assert [ ! -e "${WORLD}/used" ]
}

@test "tools without execute permission, or on a noexec mount, are refused" {
  chmod 644 "${TOOLS}/jq"
  refused 69 "cannot execute ${TOOLS}/jq" "${prepare}"
  assert_output --partial 'chmod 755 tools/*/*'
  chmod 755 "${TOOLS}/jq"
  printf '%s %s bind,noexec\n' "${TOOLS%/*}" "${TOOLS%/*}" >"${WORLD}/mounts"
  refused 69 "cannot execute ${TOOLS}" "${prepare}"
}

@test "tools that the host's policy forbids are refused, with a fix that is about them" {
  local tools="${BATS_TEST_TMPDIR}/tools"
  cp -a -- "${BATS_FILE_TMPDIR}/tools" "${tools}"
  printf '#!/bin/sh\necho "Operation not permitted" >&2\nexit 126\n' >"${tools}/jq"
  rm -r -- "${GENERATED:?}/${three}"
  "${TEST_HOME}/tools/node" "${TEST_HOME}/scripts/with-tools.ts" "${WORLD_SUITE}/bundles/${three}" "${tools}" "${GENERATED}/${three}"
  recover host-1 --yes "${fenced[@]}"
  assert_ended 69
  assert_output --partial "cannot execute ${TOOLS}/jq: Operation not permitted"
  assert_fix "remove the bundle's tools/"
}

@test "a machine of another architecture uses its own tools" {
  sed -i 's/uname -m/echo riscv64/' "${GENERATED}/${prepare}"
  allowed "${prepare}" "${fenced[@]}"
  assert_output --partial "has no tools/riscv64: using this host's tools"
}

# bats test_tags=exhaustive
@test "timers keep using the bundled tools after the bundle is deleted" {
  rm -rf -- "${WORLD:?}"
  GENERATED="${WORLD_SUITE}/bundles" WORLD_INTACT=yes build_world "${three}"
  mkdir -p "${GENERATED}" "${WORLD}/run/host-1/systemd/system"
  cp -a -- "${BATS_FILE_TMPDIR}/bundles/${three}" "${GENERATED}/"
  applied "${three}/before/install-timer.sh@host-1"
  rm -rf -- "${GENERATED:?}"
  run on_machine host-1 /usr/local/lib/plan-acme-host-1/before/backup.sh@host-1 --apply --verbose
  assert_ended 0
  assert_output --partial 'Using the bundled tools in /usr/local/lib/plan-acme-host-1/tools/amd64'
}
