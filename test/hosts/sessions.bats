#!/usr/bin/env bats
# The SSH session drops. sudo then closes the script's terminal, but sudo-rs keeps it open and stops reading it.
load case

# drop_session_during CODE runs the code through sudo on a terminal, which closes once the code has printed READY.
drop_session_during() {
  local sudo screen="${BATS_TEST_TMPDIR}/screen" terminal
  sudo=$(type -P sudo-rs || type -P sudo)
  result="${BATS_TEST_TMPDIR}/result"
  write_script "trap '' HUP PIPE
    SCRATCH='${BATS_TEST_TMPDIR}'
    find_sudo_process
    start_heartbeat
    trap 'echo \"\$?\" >${result}; stop_heartbeat' EXIT
    trap 'exit 143' TERM
    $1"
  mkfifo "${BATS_TEST_TMPDIR}/keyboard"
  script --quiet --flush --command 'bash --norc -i' "${screen}" <>"${BATS_TEST_TMPDIR}/keyboard" >/dev/null 3>&- &
  terminal="$!"
  echo "${sudo} bash ${SCRIPT}" >"${BATS_TEST_TMPDIR}/keyboard"
  wait_until grep -qs READY "${screen}"
  kill -KILL "${terminal}"
  wait_until test -s "${result}"
}

@test "work that has begun finishes, however much it prints" {
  # shellcheck disable=SC2016  # for the script
  drop_session_during 'info READY; sleep 3; printf -v line %01000d 0; for _ in {1..200}; do print_line "${line}"; done'
  assert_equal "$(<"${result}")" 0
}

@test "a question that nobody can answer ends" {
  drop_session_during 'ask_to_confirm yes READY'
  assert_regex "$(<"${result}")" '^(1|143)$'
}
