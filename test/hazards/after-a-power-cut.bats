#!/usr/bin/env bats
# The machine has booted with a fault of its own. It is named before anything changes, and the data is not blamed.
load ../scripts/case

refute_drastic_advice() { refute_output --regexp 'swarm leave|restore a backup|--from|correct the inventory'; }

mount_read_only() { printf '%s %s bind,ro\n' "${WORLD}/disk/$1$2" "$2" >"${WORLD}/mounts"; }

@test "a clock outside the validity of the Swarm certificate" {
  build_world "${three}"
  set_state host/host-1/swarm error
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=node -keyout /dev/null \
    -out "${WORLD}/disk/host-1/var/lib/docker/swarm/certificates/swarm-node.crt" 2>/dev/null
  pass_time 200000
  refused 78 'the clock says' "${prepare}"
  assert_fix 'set the clock'
  refute_drastic_advice
}

@test "a read-only Docker directory, on the recovery host and on a returning one" {
  build_world "${three}"
  mount_read_only host-1 /var/lib/docker
  refused 78 '/var/lib/docker is read-only' "${prepare}"
  refute_drastic_advice
  world_before "${reattach}"
  mount_read_only host-2 /var/lib/docker
  refused 78 '/var/lib/docker is read-only' "${reattach}"
}

@test "a read-only /etc on systemd" {
  world_before systemd/01-prepare-on-host-1.sh
  mkdir -p "${WORLD}/disk/host-1/etc/systemd/system"
  mount_read_only host-1 /etc
  refused 78 '/etc/systemd/system is read-only' systemd/01-prepare-on-host-1.sh
  refute_drastic_advice
}

@test "another host name on Swarm" {
  build_world "${three}"
  set_state host/host-1/former-name db1
  run_script "${prepare}" "${fenced[@]}"
  assert_ended 3
  assert_output --partial 'hostnamectl set-hostname db1'
}

@test "a limit on the shell's address space" {
  build_world "${three}"
  ulimit -S -v 4000000
  refused 78 'limits memory to 4000000 KiB' "${prepare}"
  refute_drastic_advice
}

@test "a lack of memory in etcd or etcdutl" {
  build_world "${three}"
  fault 'etcd --data-dir*' fail '2 fatal error: runtime: out of memory' 1
  fails 75 'lacks memory' "${prepare}" "${fenced[@]}"
  refute_drastic_advice
  fault 'etcdutl snapshot status*saving.db' fail '1 Error: cannot allocate memory'
  fails 75 'lacks memory' "${prepare}" "${fenced[@]}"
  refute_drastic_advice
}
