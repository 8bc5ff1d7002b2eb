#!/usr/bin/env bats
load case

setup() {
  LOG="${BATS_TEST_TMPDIR}/log"
  prelude="LOG_FILE='${LOG}' LOG_NAME=job@host PATH='${BATS_TEST_TMPDIR}/bin':\"\${PATH}\""
  mkdir "${BATS_TEST_TMPDIR}/bin"
  # The real logger, which prints what it would send.
  replace_program logger "exec '$(type -P logger)' --no-act --socket-errors=off --stderr \"\$@\" 2>>'${LOG}.syslog'"
}

replace_program() {
  printf '#!/bin/sh\n%s\n' "$2" >"${BATS_TEST_TMPDIR}/bin/$1"
  chmod +x "${BATS_TEST_TMPDIR}/bin/$1"
}

@test "any text stays one value of one event" {
  # shellcheck disable=SC2016  # text, not code
  export TEXT='a "b" \ \" & $(c) é=1","event":"end'
  call "${prelude}; record_event loss text=\"\${TEXT}\"\$'\\n\\t'."
  assert_success
  assert_equal "$(sed 's/^[^{]*  job@host:  //' "${LOG}" | jq -r '.event, .text')" $'loss\n'"${TEXT}  ."
}

@test "an event is flushed before the script goes on, and syslog gets each one whole" {
  replace_program sync "cp '${LOG}' '${LOG}.on-disk'"
  call "${prelude}; record_event api; cat '${LOG}.on-disk'; record_events \$'{\"event\":\"api\"}\n{\"title\":\"$(printf '%02000d' 0)\"}'"
  assert_output --regexp 'job@host:  \{"event":"api"\}$'
  run cat "${LOG}.syslog"
  assert_line --index 0 --regexp 'plan-recovery.*job@host \{"event":"api"\}$'
  assert_line --index 2 --regexp 'job@host \{"title":"0{2000}"\}$'
}

@test "syslog gets only the fields that are known to be safe, also of queued events" {
  export EVENTS='{"event":"error","text":"Key (id)=(7) exists"}
{"event":"database","database":"app","status":"REPAIR","work":["Key (id)=(7)\",\"host\":\"(7)"]}
{"event":"start","arguments":"--identity (7)","user":"a\"b","added-later":"(7)"}'
  call "${prelude}; record_events \"\${EVENTS}\""
  assert_equal "$(grep -cF '(7)' "${LOG}")" 3
  assert_equal "$(sed 's/.*job@host //' "${LOG}.syslog")" '{"event":"error"}
{"event":"database","database":"app","status":"REPAIR"}
{"event":"start","user":"a\"b"}'
}

@test "a full disk and a syslog that hangs do not stop a script" {
  replace_program logger 'exec sleep 60'
  ln -s /dev/full "${LOG}"
  call "${prelude}; record_event api; echo \"went on after \${SECONDS} s\""
  assert_output --regexp '^went on after 1?[0-9] s$'
}
