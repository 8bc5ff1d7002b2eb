#!/usr/bin/env bats
# remote.sh with a real OpenSSH and sudo. Its bundle has a recover.sh that only records its calls, and names the next host.
load case

password='a sudo password'

setup() {
  place="${BATS_TEST_TMPDIR}" bundle="${BATS_TEST_TMPDIR}/bundle"
  ip link set lo up
  mount -t tmpfs -o mode=1777 memory /dev/shm
  create_bundle
  ssh-keygen -q -t ed25519 -N '' -f "${place}/id"
  mkdir "${place}/bin"
  printf '%s\n' '#!/bin/sh' "echo \"\$*\" >>'${place}/arguments'" "exec /usr/bin/ssh -F '${place}/config' \"\$@\"" >"${place}/bin/ssh"
  printf '%s\n' 'User admin' "IdentityFile ${place}/id" "UserKnownHostsFile ${place}/known_hosts" >"${place}/config"
  chmod +x "${place}/bin/ssh"
  start_host 1
  start_host 2
  # The operator knows the key of an earlier machine at the address of host-2.
  printf '192.168.104.%s %s\n' 1 "$(<"${place}/key-1.pub")" 2 "$(<"${place}/id.pub")" >"${place}/known_hosts"
}

teardown() {
  local file
  for file in "${place}"/pid-*; do kill "$(<"${file}")"; done
  ip address flush dev lo scope global
  umount --lazy /dev/shm
}

# On host-1, recover.sh says that host-2 is next, and has the membership in /dev/shm/membership. On host-2, it finishes.
create_bundle() {
  mkdir -p "${bundle}"/host-{1,2}
  cp -- "${GENERATED}/three-servers-two-lost/remote.sh" "${bundle}/"
  touch "${bundle}"/{triage.sh,host-1/1-prepare.sh,host-2/6-join.sh}
  echo removed >/dev/shm/membership
  cat >"${bundle}/recover.sh" <<'STUB'
echo "${EUID} $4 $(<"$2/consent") $(<"$2/token")" >>/dev/shm/calls
if [[ "$4" == host-2 ]]; then echo '{"state": "finished"}' >"$2/result.json" && exit; fi
jq -nc --arg membership "$(</dev/shm/membership)" '{recovery_host: "host-1", next: {host: "host-2"}, next_options: "",
  consent: "host-2 joins", incident: {id: "1"}, done: [], hosts: [{id: "host-2", $membership}]}' >"$2/result.json"
STUB
  (cd "${bundle}" && sha256sum -- *.sh */*.sh >SHA256SUMS)
}

# start_host NUMBER starts an SSH server with an /opt and an /etc of its own, and a docker that prints a token.
start_host() {
  local number="$1" disk="${place}/disk-$1"
  mkdir -p "${disk}"/{opt,etc/pam.d,bin}
  ssh-keygen -q -t ed25519 -N '' -f "${place}/key-${number}"
  { cat /etc/passwd && echo admin:x:2000:2000::/:/bin/bash; } >"${disk}/etc/passwd"
  echo "admin:$(openssl passwd -6 "${password}"):20000::::::" >"${disk}/etc/shadow"
  printf '%s\n' 'auth required pam_unix.so' {account,session}' required pam_permit.so' >"${disk}/etc/pam.d/sudo"
  printf '%s\n' 'Defaults secure_path=/usr/local/bin:/usr/bin' 'admin ALL=(ALL) ALL' >"${disk}/etc/sudoers"
  cp -- "${place}/id.pub" "${disk}/etc/authorized_keys"
  # shellcheck disable=SC2016  # for that script
  printf '%s\n' '#!/bin/sh' 'echo "SWMTKN-$3"' >"${disk}/bin/docker"
  chmod -R u=rwX,go=rX "${disk}" && chmod 755 "${disk}/bin/docker" && chmod 440 "${disk}/etc/sudoers"
  ip address add "192.168.104.${number}/32" dev lo
  # shellcheck disable=SC2016  # for the inner shell
  unshare --mount sh -ec 'mount -t overlay -o "lowerdir=$1/etc:/etc" etc /etc
    mount --bind "$1/opt" /opt; mount --bind "$1/bin" /usr/local/bin; mount -t tmpfs run /run; mkdir -m 755 /run/sshd
    shift; exec /usr/sbin/sshd -f /dev/null -o StrictModes=no -o AuthorizedKeysFile=/etc/authorized_keys "$@"' sh "${disk}" \
    -h "${place}/key-${number}" -o "ListenAddress=192.168.104.${number}" -o "PidFile=${place}/pid-${number}" 3>&-
  wait_until test -s "${place}/pid-${number}"
}

# converse [PROMPT ANSWER]... runs remote.sh on a terminal, and types each answer once its prompt is on the screen.
converse() {
  local screen="${place}/screen"
  type_answers() {
    while (($# > 0)); do
      wait_until grep -qs "$1" "${screen}" || return
      sleep 0.5 # the echo is turned off after the prompt
      echo "$2"
      shift 2
    done
    wait_until grep -qs 'Script done' "${screen}"
  }
  PATH="${place}/bin:${PATH}" run script --quiet --return --flush --command "bash '${bundle}/remote.sh'" "${screen}" \
    < <(type_answers "$@" 3>&-) 3>&-
}

@test "remote.sh asks once for the password of sudo, lets SSH ask about a new key, and carries the bundle and the token" {
  cp -- "${place}/known_hosts" "${place}/known-before"
  converse 'Password for sudo' "${password}" 'continue connecting' yes
  assert_success
  assert_equal "$(</dev/shm/calls)" $'0 host-1  \n0 host-2 host-2 joins SWMTKN-manager'
  assert_equal "$(grep -ci 'password for' <<<"${output}")" 1
  assert_output --partial "$(ssh-keygen -lf "${place}/key-2.pub" | cut -d ' ' -f 2)"
  assert cmp "${place}/known_hosts" "${place}/known-before"
  assert [ -f "${place}"/disk-2/opt/plan/acme-*/host-2/6-join.sh ]
  refute_output --regexp "SWMTKN|${password}"
  refute grep -E "SWMTKN|${password}" "${place}/arguments"
  assert_equal "$(ls /dev/shm)" $'calls\nmembership'
}

@test "remote.sh does not log in to a returning host whose key has changed" {
  echo absent >/dev/shm/membership
  converse 'Password for sudo' "${password}" 'Waiting for host-2' $'\003'
  assert_failure
  assert_output --partial 'the host key of host-2 has changed'
  assert_equal "$(</dev/shm/calls)" '0 host-1  '
}

@test "unattended, remote.sh asks for no password" {
  PATH="${place}/bin:${PATH}" run bash "${bundle}/remote.sh" --yes
  assert_failure 77
  assert_output --partial 'sudo does not work without a password on host-1'
}
