#!/usr/bin/env bats
# recover.sh with scripts that only note their calls: what it runs, asks and says. test/scripts/recover.bats has the real ones.

setup_file() {
  cd "${BATS_TEST_DIRNAME}/../.."
  for each in three-servers-two-lost five-servers-and-clients; do
    mkdir -p "${BATS_FILE_TMPDIR}/${each}"
    node_modules/.bin/tsx test/monitoring/emit.ts "generated/${each}/inventory.json" "${BATS_FILE_TMPDIR}/${each}"
  done
}

setup() {
  bats_load_library bats-support
  bats_load_library bats-assert
  take three-servers-two-lost 192.168.104.1
}

# take BUNDLE ADDRESS: a machine with this address has the bundle, whose scripts have all work to do.
take() {
  local script
  rm -rf -- "${BATS_TEST_TMPDIR:?}"/*
  room="${BATS_TEST_TMPDIR}/a bundle"
  mkdir -p "${room}" "${BATS_TEST_TMPDIR}/bin"
  sed "s#PATH='#PATH='${BATS_TEST_TMPDIR}/bin:#" "${BATS_FILE_TMPDIR}/$1/recover.sh" >"${room}/recover.sh"
  be_at "$2"
  cat >"${BATS_TEST_TMPDIR}/script" <<'SCRIPT'
#!/usr/bin/env bash
name="${0##*/}"
echo "${name} $*" >>ran
if [[ -e "done.${name}" ]]; then exit 0; fi
if [[ -e "early.${name}" ]]; then echo 'STOP: run another one first' && exit 78; fi
if [[ "$*" != *--apply* ]]; then echo "the page of ${name}" && exit 3; fi
if [[ -e "asks.${name}" ]]; then read -rp 'Type host-2: ' typed && echo "typed ${typed}"; fi
touch "done.${name}"
SCRIPT
  while IFS= read -r script; do
    cp -- "${BATS_TEST_TMPDIR}/script" "${room}/${script}"
  done < <(sed -n "s/^  '\([0-9a-z-]*\.sh\) .*/\1/p" "${room}/recover.sh")
}

# be_at ADDRESS...: the addresses of this machine.
be_at() {
  { echo '#!/bin/sh' && printf 'echo "2: eth0    inet %s/24 scope global eth0"\n' "$@"; } >"${BATS_TEST_TMPDIR}/bin/ip"
  chmod +x "${BATS_TEST_TMPDIR}/bin/ip"
}

ran() { cat -- "${room}/ran" 2>/dev/null || true; }

@test "three servers: four log-ins, and then nothing is left" {
  run bash "${room}/recover.sh" --yes --fenced host-2 --fenced host-3
  assert_success
  assert_line 'If host-2 never returns: run if-needed/01-remove-host-2-on-host-1.sh on host-1'
  assert_line 'Next: 05-reattach-on-host-2.sh. Log in to host-2 (192.168.104.2) and run: bash recover.sh'
  assert_equal "$(ran | head -n 3)" '01-prepare-on-host-1.sh --fenced host-2 --fenced host-3
01-prepare-on-host-1.sh --apply --fenced host-2 --fenced host-3
02-restore-on-host-1.sh '
  be_at 192.168.104.2
  run bash "${room}/recover.sh" --yes
  assert_line 'Next: 06-reattach-on-host-3.sh. Log in to host-3 (192.168.104.3) and run: bash recover.sh'
  be_at 192.168.104.3
  run bash "${room}/recover.sh" --yes
  assert_line 'Next: 07-verify-on-host-1.sh. Log in to host-1 (192.168.104.1) and run: bash recover.sh'
  be_at 10.0.0.1 192.168.104.1
  run bash "${room}/recover.sh" --yes
  assert_success
  assert_line 'The recovery is finished: every script has done its work.'
}

@test "a host comes back without waiting for one that never returns; what is too early says so" {
  be_at 192.168.104.3
  run bash "${room}/recover.sh" --yes
  assert_success
  refute_line --partial 'host-2'
  assert_line --partial 'Next: 07-verify-on-host-1.sh.'
  touch "${room}/early.05-reattach-on-host-2.sh"
  be_at 192.168.104.2
  run bash "${room}/recover.sh" --yes
  assert_failure 78
  assert_line 'STOP: run another one first'
  assert_line '05-reattach-on-host-2.sh stopped. Do what it says, then run recover.sh again.'
}

@test "--status and --json only look" {
  run bash "${room}/recover.sh" --status --incident 2
  assert_failure 3
  assert_line 'Next: 01-prepare-on-host-1.sh, here on host-1'
  assert_equal "$(ran)" '01-prepare-on-host-1.sh --incident 2'
  touch "${room}/done.01-prepare-on-host-1.sh"
  bash "${room}/recover.sh" --json >"${BATS_TEST_TMPDIR}/json" 2>/dev/null || true
  run jq -r '[.format, .plan, .host, .state, .next.script, .next.host, .next.address, .done[]] | join(" ")' \
    "${BATS_TEST_TMPDIR}/json"
  assert_output 'recover/1 acme-host-1 host-1 here 02-restore-on-host-1.sh host-1 192.168.104.1 01-prepare-on-host-1.sh'
}

@test "in a terminal it asks before each script, and the script can ask, too" {
  touch "${room}/asks.01-prepare-on-host-1.sh"
  run script --quiet --return --command "bash '${room}/recover.sh'" /dev/null < <(printf 'yes\nhost-2\nno\n')
  assert_failure 3
  assert_output --partial 'Apply 01-prepare-on-host-1.sh on host-1 now? Type yes:'
  assert_output --partial 'typed host-2'
  assert_output --partial '02-restore-on-host-1.sh was not applied. To continue, run recover.sh again.'
  run bash "${room}/recover.sh" </dev/null
  assert_failure 64
  assert_line --partial 'STOP: cannot ask: Apply 02-restore-on-host-1.sh?'
}

@test "which host this is: by machine id, IPv6, one of several addresses, a name, or --host" {
  take five-servers-and-clients 2001:db8:104::3
  run bash "${room}/recover.sh" --status
  assert_line 'Next: 06-reattach-on-eu-3.sh, here on eu-3'
  be_at 192.168.104.14
  run bash "${room}/recover.sh" --status
  assert_line 'Next: 09-join-on-eu-4.sh, here on eu-4'
  # The inventory has the machine id of eu-2, so its address says nothing.
  be_at 2001:db8:104::2
  run bash "${room}/recover.sh" --status
  assert_failure 78
  assert_line 'STOP: this machine is no host of this plan'
  sed -i "s/^  'eu-2 .*/  'eu-2 $(cat /etc/machine-id)'/; s/^  'eu-3 .*/  'eu-3 no-such-name.invalid localhost'/" "${room}/recover.sh"
  run bash "${room}/recover.sh" --status
  assert_line 'Next: 05-reattach-on-eu-2.sh, here on eu-2'
  be_at 127.0.0.1
  run bash "${room}/recover.sh" --status
  assert_failure 64
  assert_line '  do: add --host: eu-2 eu-3'
  run bash "${room}/recover.sh" --status --host eu-3
  assert_line 'Next: 06-reattach-on-eu-3.sh, here on eu-3'
  run bash "${room}/recover.sh" --status --host eu-1
  assert_failure 78
  assert_line 'STOP: this machine is not eu-1'
}

@test "wrong options, help, sh, Windows line ends, a changed or missing file" {
  run bash "${room}/recover.sh" --force
  assert_failure 64
  assert_line 'STOP: unknown argument --force'
  run bash "${room}/recover.sh" --fenced
  assert_failure 64
  run sh "${room}/recover.sh" --help
  assert_success
  assert_line --partial 'bash recover.sh --yes'
  sed 's/$/\r/' "${room}/recover.sh" >"${room}/copy"
  run bash "${room}/copy" --yes
  assert_failure 64
  rm -- "${room}/copy"
  (cd "${room}" && sha256sum -- *.sh >SHA256SUMS)
  rm -- "${room}/06-reattach-on-host-3.sh" # of another host
  run bash "${room}/recover.sh" --status
  assert_failure 3
  echo >>"${room}/04-start-on-host-1.sh"
  run bash "${room}/recover.sh" --status
  assert_failure 78
  assert_line '04-start-on-host-1.sh: FAILED'
  rm -- "${room}"/SHA256SUMS "${room}/01-prepare-on-host-1.sh"
  run bash "${room}/recover.sh" --status
  assert_failure 78
  assert_line 'STOP: there is no 01-prepare-on-host-1.sh here'
}
