#!/usr/bin/env bats
# The inventory has host names, and the lost zone had a name server.
load case

setup_file() {
  ip link set lo up
  touch "${BATS_FILE_TMPDIR}/resolv.conf"
  mount --bind "${BATS_FILE_TMPDIR}/resolv.conf" /etc/resolv.conf
  node "${BATS_TEST_DIRNAME}/name-server.js" 3>&- &
  export SERVER="$!"
  wait_until bash -c '</dev/tcp/127.0.0.1/3000' 2>/dev/null
}

teardown_file() { kill "${SERVER}"; }

use_name_servers() { printf 'nameserver %s\n' "$@" >/etc/resolv.conf; }

@test "with a dead first name server, a running host is found within the shortest limit" {
  use_name_servers 127.0.0.2 127.0.0.3
  call 'probe_port http://host-1.test:3000 0.3; probe_port host-1.test:3001 0.3; http_request 2 http://host-1.test:3000/'
  assert_output $'open\nrefused\nup'
}

@test "a dead first name server, with which the Control Plane cannot start, is refused until the printed command is run" {
  use_name_servers 127.0.0.2 127.0.0.3
  call 'require_quick_name_lookup host-1.test'
  assert_failure 75
  eval "$(grep -o "echo 'options.*" <<<"${output}")"
  call 'require_quick_name_lookup host-1.test'
  assert_success
}

@test "a name that no longer exists is a silent host" {
  use_name_servers 127.0.0.3
  call 'probe_port host-2.test:3000; require_quick_name_lookup host-1.test'
  assert_output silent
}

@test "without any name server, a host does not count as silent" {
  use_name_servers 127.0.0.4 # it refuses at once
  for code in 'is_listening host-1.test:3000 || echo silent' 'http_request 2 http://host-1.test:3000/'; do
    call "${code}"
    assert_failure 75
    assert_output --partial 'could not look up host-1.test'
    refute_line silent
  done
}
