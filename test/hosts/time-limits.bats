#!/usr/bin/env bats
# with_timeout, with the installed timeout and with that of uutils 0.0.30, which exits with 125 and passes no signal on.
load case

setup() {
  local root="${BATS_TEST_DIRNAME}/../../.cache/uutils" loader
  loader=$(find "${root}/usr" -name 'ld-linux*' -type f -print -quit)
  mkdir "${BATS_TEST_TMPDIR}/old"
  printf '#!/bin/sh\nexec %s --library-path %s %s timeout "$@"\n' "${loader}" "${loader%/*}" "${root}/usr/bin/coreutils" \
    >"${BATS_TEST_TMPDIR}/old/timeout"
  chmod 755 "${BATS_TEST_TMPDIR}/old/timeout"
  paths=("${PATH}" "${BATS_TEST_TMPDIR}/old:${PATH}")
}

@test "the limit has status 124, and a program's own status stays" {
  for path in "${paths[@]}"; do
    PATH="${path}" call 'with_timeout 0.3 sleep 30 || echo "$?"
      with_timeout 0.3 bash -c "trap \"\" TERM; sleep 5" || echo "$?"
      with_timeout 30 bash -c "exit 125" || echo "$?"
      with_timeout 30 bash -c "exit 137" || echo "$?"'
    assert_equal "$(grep -x '[0-9]*' <<<"${output}" | xargs)" '124 124 125 137'
  done
}

@test "--wait-factor multiplies a limit with a decimal too" {
  call 'WAIT_FACTOR=100; with_timeout 0.3 sleep 1'
  assert_success
}

@test "a hangup does not reach the program, and a termination does" {
  local started="${BATS_TEST_TMPDIR}/started" job
  write_script "trap '' HUP; answer=\$(with_timeout 60 bash -c 'echo \$\$ >${started}; sleep \$0' \"\$1\")"
  for path in "${paths[@]}"; do
    rm -f "${started}"
    PATH="${path}" setsid bash "${SCRIPT}" 2 3>&- &
    job="$!"
    wait_until test -s "${started}"
    kill -HUP -- "-${job}"
    wait "${job}"

    rm "${started}"
    PATH="${path}" setsid bash "${SCRIPT}" 600 3>&- &
    job="$!"
    wait_until test -s "${started}"
    kill -TERM -- "-${job}"
    wait_until test ! -e "/proc/$(<"${started}")/cwd"
  done
}

@test "a share that does not answer is noticed, and stalls nothing on other file systems" {
  local share="${BATS_TEST_TMPDIR}/share" file="${BATS_TEST_TMPDIR}/file"
  mkdir "${share}"
  write_script "source '${BATS_TEST_DIRNAME}/../../templates/functions/07-archive/share.sh'
    is_file_system_responding '${share}' || echo dead
    echo text | write_file '${file}'
    get_file_size '${file}'
    ((\$(get_free_space '${file}') > 0 && \$(get_modification_time '${file}') > 0))"
  # A FUSE mount that nobody serves blocks like NFS whose server is off.
  for path in "${paths[@]}"; do
    # shellcheck disable=SC2016  # for the inner shell
    run unshare --mount timeout -s KILL 60 bash -c 'exec 6<>/dev/fuse
      mount -n -i -t fuse -o fd=6,rootmode=40000,user_id=0,group_id=0 share "$0" && PATH="$2" bash "$1"' \
      "${share}" "${SCRIPT}" "${path}"
    assert_output $'dead\n5'
    assert_success
  done
}
