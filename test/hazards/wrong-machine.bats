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
  refused 78 "/${data} contains no Control Plane data" "${prepare}"
}

@test "a machine with another machine ID is refused until it is declared a replacement" {
  local script="${five}/eu-1/1-prepare.sh"
  build_world "${five}"
  echo ffffffffffffffffffffffffffffffff >"${WORLD}/disk/eu-1/etc/machine-id"
  refused 78 "this machine's ID is ffffffffffffffffffffffffffffffff" "${script}"
  on_machine eu-1 -c "${output##*replaces eu-1, run: }"
  allowed "${script}"
}

@test "databases are changed only on the recovery host, and only once it has recovered" {
  local script
  build_world "${three}"
  for script in "${remove}" "${three}/databases/re-add.sh:host-2@host-1"; do
    set_state host/host-1/addresses 192.168.104.9
    refused 78 'If a router translates' "${script}"
    set_state host/host-1/addresses 192.168.104.1
    refused 75 'finish phases 1 to 4 first' "${script}"
  done
}

@test "a script that all hosts share does not take the operator's word for the host" {
  world_after "${restore}"
  refused 78 "does not have host-2's address" "${undo}" --host host-2
  refused 64 'host-9 is not a host of this cluster' "${undo}" --host host-9
}

@test "a script acts only on another host of the inventory" {
  world_after "${start}"
  refused 64 'add --target with one of: host-2 host-3' "${three}/host-1/5-remove.sh"
  refused 64 'cannot act on host-1' "${three}/host-1/5-remove.sh" --target host-1
  refused 64 'cannot act on host-9' "${three}/host-1/5-remove.sh" --target host-9
}

# bats test_tags=exhaustive
@test "a server rejoins only through the host that has recovered" {
  local script='before-the-incident/host-3/6-reattach.sh'
  build_world before-the-incident host-2
  recovered host-2 'Log in to host-1' --fenced host-1,host-3
  switch_on host-3
  : >"${WORLD}/journal"
  run on_machine host-3 "${GENERATED}/${script}" --apply
  assert_refuses 64 'needs to know which server is the recovery host'
  run on_machine host-3 "${GENERATED}/${script}" --apply --recovery-host host-3
  assert_refuses 64 'host-3 is the recovery host'
  run on_machine host-3 "${GENERATED}/${script}" --apply --recovery-host host-1
  assert_refuses 75 'host-1'
  assert_equal "$(changes)" ''
  allowed "${script}"
}
