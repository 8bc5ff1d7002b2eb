#!/usr/bin/env bats
# A script that is run on the wrong machine.
load ../scripts/case

# bats test_tags=quick
@test "a machine with another address is told to name it" {
  build_world "${three}"
  set_state host/host-1/addresses 192.168.104.9
  refused 78 "does not have host-1's address 192.168.104.1" "${prepare}"
  assert_output --partial 'if its address has changed, add --address'
}

@test "another host's data directory is refused" {
  build_world "${three}"
  sed -i s/host-host-1/host-host-2/ "$(here generated.config.json)"
  refused 78 'belongs to etcd user host-host-2' "${prepare}"
}

@test "a machine without the data directory is refused" {
  build_world "${three}"
  rm -r -- "$(here)"
  refused 78 "/${data} holds no Control Plane data" "${prepare}"
}

@test "a machine with another machine ID is refused until it is declared a replacement" {
  local script="${five}/01-prepare-on-eu-1.sh"
  build_world "${five}"
  echo ffffffffffffffffffffffffffffffff >"${WORLD}/disk/eu-1/etc/machine-id"
  refused 78 "this machine's ID is ffffffffffffffffffffffffffffffff" "${script}"
  on_machine eu-1 -c "${output##*replacement: }"
  allowed "${script}"
}

@test "databases are changed only on the recovery host, and only once it has recovered" {
  local script
  build_world "${three}"
  for script in "${remove}" "${three}/if-needed/re-add-host-2-on-host-1.sh"; do
    set_state host/host-1/addresses 192.168.104.9
    refused 78 "does not have host-1's address" "${script}"
    set_state host/host-1/addresses 192.168.104.1
    refused 75 'finish phases 1 to 4 first' "${script}"
  done
}
