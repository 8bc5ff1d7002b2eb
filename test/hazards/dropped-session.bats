#!/usr/bin/env bats
# The operator's SSH session drops. test/hosts has the cases that need a real sudo.
load ../scripts/case

# bats test_tags=hosts
@test "a hangup while phase 1 verifies its snapshot does not stop it" {
  build_world "${three}"
  touch "${WORLD}/real-time"
  fault 'etcdutl snapshot status*' block 3 1
  find_script "${prepare}"
  # Like a login shell, this starts the script in a process group of its own, and sends the hangup to that group.
  # shellcheck disable=SC2016  # for the machine's shell
  run on_machine host-1 -c 'set -m; bash "$0" --apply --fenced host-2,host-3 & job=$!; set +m
    exec 7<> <(:)
    until [[ "$(tr "\0" " " <"$1")" == *"etcdutl snapshot status"* ]]; do kill -0 "${job}" || exit 99; read -rt 0.2 -u 7; done
    kill -HUP -- "-${job}"; wait "${job}"' "${SCRIPT}" "${WORLD}/journal"
  assert_ended 0
}

@test "a script that waits for an answer is named, and the printed command frees the lock" {
  build_world "${three}"
  find_script "${prepare}"
  # shellcheck disable=SC2016  # for the machine's shell
  run on_machine host-1 -c 'mkfifo /root/keyboard && exec 7<>/root/keyboard
    bash "$0" --apply <&7 >/root/first 2>&1 &
    until grep -qs "To confirm" /root/first; do kill -0 "$!" || exit 99; read -rt 0.2 -u 7; done
    read -rt 1 -u 7
    refusal=$(bash "$0" --fenced host-2,host-3)
    echo "${refusal}"
    eval "${refusal##*: }"
    wait
    bash "$0" --fenced host-2,host-3' "${SCRIPT}"
  assert_ended 3
  assert_line --partial 'another recovery script on this machine is waiting for an answer'
}
