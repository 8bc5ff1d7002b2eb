#!/usr/bin/env bats
# The machine has booted with a fault of its own. It is named before anything changes, and the data is not blamed.
load ../scripts/case

refute_drastic_advice() { refute_output --regexp 'swarm leave|restore a backup|--from|correct the inventory'; }

mount_read_only() { printf '%s %s bind,ro\n' "${WORLD}/disk/$1$2" "$2" >"${WORLD}/mounts"; }

expire_swarm_certificate() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=node -keyout /dev/null \
    -out "${WORLD}/disk/$1/var/lib/docker/swarm/certificates/swarm-node.crt" 2>/dev/null
  pass_time 200000
}

@test "a clock outside the validity of the Swarm certificate" {
  build_world "${three}"
  set_state host/host-1/swarm error
  expire_swarm_certificate host-1
  refused 78 'the clock says' "${prepare}"
  assert_fix 'set the clock'
  refute_drastic_advice
}

@test "an expired Swarm certificate on a manager that is still running is renewed by the revival" {
  build_world "${three}"
  expire_swarm_certificate host-1
  applied "${prepare}" "${fenced[@]}"
  assert_line --partial 'Do not restart Docker'
  refute_output --partial 'systemctl restart docker'
  assert_ran 'docker swarm init --force-new-cluster'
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
  world_before systemd/host-1/1-prepare.sh
  mkdir -p "${WORLD}/disk/host-1/etc/systemd/system"
  mount_read_only host-1 /etc
  refused 78 '/etc/systemd/system is read-only' systemd/host-1/1-prepare.sh
  refute_drastic_advice
}

# write_stack_file LINE... gives host-1's service these lines.
write_stack_file() {
  mkdir -p "$(here plan-recovery)"
  { printf 'services:\n  host-1:\n' && printf '    %s\n' "$@"; } >"$(here plan-recovery/stack.yaml)"
}

@test "a container with a host name of its own is no reason to rename the machine" {
  build_world "${three}"
  set_state host/host-1/former-name db1
  allowed "${prepare}" "${fenced[@]}"
  assert_line --partial 'harmless if the stack file sets hostname:'
  refute_output --partial hostnamectl
  write_stack_file 'hostname: db1' 'deploy: {placement: {constraints: [node.hostname==host-1]}}'
  set_state service/control-plane_host-1/constraint node.hostname==HOST-1
  applied "${prepare}" "${fenced[@]}"
  refute_output --regexp 'hostnamectl|db1'
}

# bats test_tags=exhaustive
@test "a renamed survivor is refused before the revival if it has the stack file, and else before its service stops" {
  build_world "${three}"
  set_state host/host-1/former-name db1
  set_state service/control-plane_host-1/constraint 'node.hostname == db1'
  write_stack_file 'deploy: {placement: {constraints: [node.hostname == db1]}}'
  refused 78 'is constrained to the host name db1, but this machine is called host-1' "${prepare}"
  assert_fix 'hostnamectl set-hostname db1'
  rm -- "$(here plan-recovery/stack.yaml)"
  fails 78 'is constrained to the host name db1' "${prepare}" "${fenced[@]}"
  assert_not_ran 'docker service scale'
  refused 78 'is constrained to the host name db1' "${prepare}" # the Swarm has a leader now
  grep -o 'docker service update [^;]*' <<<"${output}" >"${WORLD}/tmp/fix"
  run_function "${three}/rare/new-swarm.sh@host-1" "$(<"${WORLD}/tmp/fix")"
  applied "${prepare}" "${fenced[@]}"
}

@test "a renamed returning server is refused before it leaves the old cluster" {
  world_before "${reattach}"
  set_state service/control-plane_host-2/constraint node.hostname==db2
  refused 78 'is constrained to the host name db2' "${reattach}"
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
