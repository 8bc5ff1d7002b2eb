#!/usr/bin/env bats
# What recover.sh runs, asks and prints, with scripts that only record their calls. recover.bats uses the real ones.
load case

setup() {
  stub_bundle "${three}"
}

# Builds the bundle's world, and a copy of the bundle in which every script has changes pending.
stub_bundle() {
  build_world "$1"
  stub_scripts "$1"
}

stub_scripts() {
  local script
  copy="${WORLD}/tmp/a bundle"
  mkdir -p "${copy}"
  cp -- "${GENERATED}/$1/recover.sh" "${copy}/"
  cat >"${WORLD}/tmp/stub" <<'STUB'
echo "$0" "$@" >>calls
name="$0"
if [[ "$*" =~ --target\ ([^ ]+) ]]; then name+=":${BASH_REMATCH[1]}"; fi
name="${name/\//.}"
if [[ -e "done.${name}" ]]; then exit 0; fi
if [[ -e "refuse.${name}" ]]; then echo 'ERROR: run another script first' && exit 78; fi
if [[ "$*" == *--save-plan* ]]; then echo '{"effects": [], "irreversible": []}' >/dev/fd/7; fi
if [[ "$*" != *--apply* ]]; then exit 3; fi
if [[ -e "interrupt.${name}" ]]; then kill -TERM "${PPID}" && exit 0; fi
if [[ -e "terminate.${name}" ]]; then exit 143; fi
if [[ -e "ask.${name}" ]]; then read -rp 'Type host-2: ' typed && echo "typed ${typed}"; fi
: >"done.${name}"
mkdir -p /data/pgedge/control-plane/plan-recovery
echo '{"kind":"applying"}' >&8
# recover.sh starts only a script that ends like a real one.
main() { :; }
main "$@"
STUB
  for script in "${GENERATED}/$1"/{*/[0-9]*.sh,check.sh,databases/promote.sh}; do
    install -D "${WORLD}/tmp/stub" "${copy}/${script#"${GENERATED}/$1/"}"
  done
}

# run_recover HOST [OPTION...]
run_recover() {
  run on_machine "$1" "${copy}/recover.sh" "${@:2}"
}

# type_in_terminal LINE... runs recover.sh on host-1.
type_in_terminal() {
  mkdir -p "${WORLD_MEMORY}"
  WORLD_HOST=host-1 run script --quiet --return --command "'${WORLD_HOME}/enter' bash '${copy}/recover.sh'" /dev/null \
    < <(printf '%s\n' "$@")
}

@test "recover.sh passes each option only to the scripts that take it" {
  run_recover host-1 --yes --fenced host-2 --fenced host-3 --from 'root/a backup' --verbose
  assert_ended 0
  assert_line --partial 'Only if the disk of host-2 is lost for good, run on host-1: bash recover.sh --replace host-2'
  run_recover host-1 --yes --replace host-2,host-3 --cancel-task app --connect-as admin
  run cat "${copy}/calls"
  assert_line --regexp '^host-1/1-prepare.sh --apply --verbose --fenced host-2,host-3 --from /+root/a backup$'
  assert_line 'host-1/2-restore.sh --apply --verbose'
  assert_line 'host-1/5-remove.sh --apply --target host-2 --also host-2,host-3 --cancel-task app --connect-as admin'
}

@test "recover.sh does not wait for an earlier host, and stops when a script refuses" {
  world_after "${start}"
  stub_scripts "${three}"
  switch_on host-2
  switch_on host-3
  run_recover host-3 --yes
  assert_ended 0
  assert_equal "$(<"${copy}/calls")" 'host-3/6-reattach.sh --apply --recovery-host host-1'
  assert_line --partial 'Next: host-2/6-reattach.sh.'
  touch "${copy}/refuse.host-2.6-reattach.sh"
  run_recover host-2 --yes
  assert_refuses 78 'ERROR: run another script first'
  assert_line --partial 'host-2/6-reattach.sh stopped.'
}

@test "recover.sh ends with one next step, whether it or its script is interrupted" {
  local signalled
  for signalled in interrupt terminate; do
    touch "${copy}/${signalled}.host-1.2-restore.sh"
    run_recover host-1 --yes
    assert_ended 143
    assert_line --index -1 --partial 'Interrupted. To continue, run the same command again.'
    refute_line --partial 'Follow its advice'
    rm "${copy}/${signalled}.host-1.2-restore.sh"
  done
  run grep -c '3-rewrite' "${copy}/calls"
  assert_output 0
}

@test "recover.sh --status and --json only dry-run, even with --yes" {
  run_recover host-1 --status --yes --incident 2
  assert_refuses 3 'Next: host-1/1-prepare.sh, here on host-1'
  assert_equal "$(<"${copy}/calls")" 'host-1/1-prepare.sh --incident 2'
  touch "${copy}/done.host-1.1-prepare.sh"
  run --separate-stderr on_machine host-1 "${copy}/recover.sh" --json
  run jq -r '[.format, .plan, .host, .state, .next.script, .next.host, .next.address, .done[]] | join(" ")' <<<"${output}"
  assert_output 'recover/1 acme-host-1 host-1 here host-1/2-restore.sh host-1 192.168.104.1 host-1/1-prepare.sh'
}

@test "recover.sh asks once for phases 1 to 4, and a script can ask too" {
  run_recover host-1
  assert_refuses 64 'cannot ask whether to apply host-1/1-prepare.sh'
  type_in_terminal return return no
  assert_refuses 3 'host-1/1-prepare.sh was not applied'
  refute grep -q -e --apply "${copy}/calls"
  touch "${copy}/ask.host-1.1-prepare.sh"
  type_in_terminal return return yes host-2
  assert_ended 0
  assert_output --partial 'Restore quorum on host-1? Type yes:'
  assert_output --partial 'typed host-2'
  assert [ -e "${copy}/done.host-1.4-start.sh" ]
}

@test "recover.sh finds its host by machine ID, by any address, or by --host" {
  stub_bundle "${five}"
  set_state host/eu-2/addresses 192.168.104.13
  run_recover eu-2 --json
  assert_line --partial '"host": "eu-2"'
  set_state host/eu-3/addresses 2001:db8:104::3
  run_recover eu-3 --json
  assert_line --partial '"host": "eu-3"'
  set_state host/eu-3/addresses $'192.168.104.13\n192.168.104.14'
  run_recover eu-3 --status
  assert_refuses 64 'several hosts run on this machine: eu-3 eu-4'
  run_recover eu-3 --json --host eu-4
  assert_line --partial '"host": "eu-4"'
  run_recover eu-3 --status --host eu-1
  assert_refuses 78 'this machine is eu-3 eu-4, not eu-1'
  set_state host/eu-3/addresses 192.168.104.130
  run_recover eu-3 --status
  assert_refuses 78 'no host in this bundle'
}

@test "recover.sh rejects invalid options before it runs anything" {
  run_recover host-1 --force
  assert_refuses 64 'unknown option --force'
  run_recover host-1 --fenced
  assert_refuses 64 '--fenced needs a value'
  run_recover host-1 --replace host-1
  assert_refuses 64 'host-1 is not one of the other hosts'
  run_recover host-1 --replace host-2,host
  assert_refuses 64 'host is not one of the other hosts'
  run_recover host-2 --replace host-3
  assert_refuses 64 'only on the recovery host'
  run_recover host-1 --recovery-host host-2
  assert_refuses 64 'this bundle can recover only on host-1'
  assert [ ! -e "${copy}/calls" ]
  run sh "${copy}/recover.sh" --help
  assert_ended 0
  assert_line --partial 'apply without asking'
  assert_output --regexp 'Situations.*--from FILE.*Restoring quorum:.*--fenced.*Replacing hosts.*--swarm-token-file.*Databases.*--promote'
}

@test "recover.sh refuses a damaged bundle, a missing script and a missing tool" {
  sed 's/$/\r/' "${copy}/recover.sh" >"${WORLD}/tmp/crlf"
  run on_machine host-1 "${WORLD}/tmp/crlf" --yes
  assert_ended 64
  (cd "${copy}" && sha256sum -- *.sh */*.sh >SHA256SUMS)
  rm -- "${copy}/host-3/6-reattach.sh" # another host's
  run_recover host-1 --status
  assert_ended 3
  sed -i 1G "${copy}/host-1/4-start.sh"
  run_recover host-1 --status
  assert_refuses 78 'host-1/4-start.sh: FAILED'
  rm -- "${copy}"/{SHA256SUMS,host-1/1-prepare.sh}
  run_recover host-1 --status
  assert_refuses 78 'host-1/1-prepare.sh is missing'
  uninstall jq
  run_recover host-1 --status
  assert_refuses 69 'jq is not installed'
}

@test "phase 1 does not begin if a script that ends the outage is missing" {
  local script
  for script in host-1/4-start.sh databases/promote.sh; do
    stub_bundle "${three}"
    rm -- "${copy}/${script}"
    run_recover host-1 --yes
    assert_refuses 78 "${script} is missing or incomplete"
    refute [ -e "${copy}/calls" ]
    end_world
  done
}
