#!/usr/bin/env bats
# A program fails during a backup or a rehearsal. Its own words are shown, and nothing else is blamed or left out.
load case

# break_program NAME PATTERN [SKIP] makes the calls whose arguments match fail, except the first SKIP of them.
break_program() {
  local name="$1" pattern="$2" skip="${3:-0}" calls="${BATS_TEST_TMPDIR}/calls"
  : >"${calls}"
  if [[ -e "${WORK}/tools/${name}" && ! -e "${WORK}/tools/real-${name}" ]]; then
    mv "${WORK}/tools/"{,real-}"${name}"
  fi
  cat >"${WORK}/tools/${name}" <<SCRIPT
#!/bin/bash
if [[ "\$*" == ${pattern// /\\ } ]] && echo >>'${calls}' && ((\$(wc -l <'${calls}') > ${skip})); then
  echo '${name}: surprise' >&2
  exit 2
fi
exec '$(PATH="${WORK}/tools:${PATH}" type -P "real-${name}" || type -P "${name}")' "\$@"
SCRIPT
  chmod 755 "${WORK}/tools/${name}"
}

@test "a backup that lacks the Swarm's settings or the container's is incomplete" {
  break_program docker 'info *'
  back_up 1 "Missing: the settings of control-plane_host-1 and its Swarm"
  assert_output --partial 'docker: surprise'
  for skip in 2 3; do # the files of the service are listed first
    break_program docker 'inspect container1' "${skip}"
    back_up 1 'is incomplete'
    assert_equal "$(get_etcd_value backup complete)" no
  done
}

# bats test_tags=exhaustive
@test "a backup warns of a version that it could not record" {
  rm "${WORK}/api/v1/version"
  back_up 0 'WARNING: could not read the version of the Control Plane, so the backup does not record it'
}

@test "nothing is pruned if tar cannot tell which backup is the last complete one" {
  back_up
  rm "${WORK}/site/app.env"
  back_up 1 'is incomplete'
  break_program tar '-xOf *Z-1.tar *'
  back_up 1 'tar: surprise'
  assert_equal "$(kept)" '1 2 3'
}

@test "a backup stops if findmnt cannot tell whether its disk should be mounted, but not for a typo in fstab" {
  overlay /etc
  echo 'typo' >/etc/fstab
  back_up
  break_program findmnt '--fstab *'
  back_up 1 'findmnt: surprise'
  assert_equal "$(kept)" 1
}

# bats test_tags=exhaustive
@test "a failed flock is not another backup" {
  back_up
  break_program flock '--timeout 0 *'
  back_up 1 'flock: surprise'
  refute_output --partial 'another backup'
}

# bats test_tags=exhaustive
@test "a rehearsal blames neither the key, the copy nor the stack file" {
  local rehearsal=(before/rehearse.sh --apply --identity "${WORK}/key")
  BUNDLE=encrypted back_up
  for call in 'age --decrypt *' 'cmp -- *' 'docker stack config *'; do
    break_program "${call%% *}" "${call#* }"
    BUNDLE=encrypted expect 1 "${call%% *}: surprise" "${rehearsal[@]}"
    refute_output --regexp 'does not decrypt|differs from|rejects the stack file'
    break_program "${call%% *}" nothing
  done
}

# bats test_tags=exhaustive
@test "a copy that rsync cannot fetch is not called missing, and a missing one is not called write-only" {
  BUNDLE=stacked back_up
  break_program rsync '*'
  BUNDLE=stacked rehearse 75 'could not read the copy of'
  assert_output --partial 'rsync: surprise'
  wrap rsync 'echo "rsync: link_stat /write-only/Forbidden/a.tar failed: No such file or directory (2)" >&2; exit 23'
  BUNDLE=stacked rehearse 78 'has no copy that can be read back'
  wrap rsync 'echo "rrsync error: reading from write-only server is not allowed" >&2; exit 12'
  BUNDLE=stacked rehearse 0 'does not let this host read'
}

# bats test_tags=exhaustive
@test "a rehearsal says so if it cannot list the API's certificates" {
  back_up
  rehearse
  refute_output --partial 'could not list the TLS files'
  break_program sed '*PGEDGE_HTTP__*CERT*'
  rehearse 0 'WARNING: could not list the TLS files of control-plane_host-1'
  assert_output --partial 'sed: surprise'
}

# bats test_tags=exhaustive
@test "a mounted file that find cannot examine makes the backup incomplete" {
  touch "${WORK}/site/mounted.pem"
  # shellcheck disable=SC2016  # a jq variable
  edit_json "${WORK}/swarm/container.json" '.[0].Mounts += [{Source: "\($work)/site/mounted.pem", Destination: "/a"}]'
  break_program find '*mounted.pem*'
  back_up 1 'is incomplete'
  assert_output --partial 'find: surprise'
}

# bats test_tags=exhaustive
@test "the limits of a process say nothing about the etcd data" {
  stop_control_plane
  for limit in '-n 100' '-f 1000'; do
    wrap etcd "[[ \$1 == --version ]] || ulimit ${limit}; exec '${ETCD_TOOLS}/etcd' \"\$@\""
    expect 75 'does not mean that the data is damaged' host-1/1-prepare.sh --apply --fenced host-2,host-3
  done
  expect 3 'does not mean that the data is damaged' triage.sh --host host-1 --deep
  assert_line --regexp '^UNKNOWN +could not verify that etcd starts'
}

# bats test_tags=exhaustive
@test "a damaged CA certificate is named, and a broken openssl blames no certificate" {
  local ca="${DATA}/certificates/ca.crt" prepare=(host-1/1-prepare.sh --fenced 'host-2,host-3')
  stop_control_plane
  break_program openssl 'genpkey *'
  expect 3 'checks passed' "${prepare[@]}"
  # The last byte belongs to the signature.
  openssl x509 -in "${ca}" -outform der | perl -0777 -pe 'substr($_, -1) ^= "\1"' >"${WORK}/site/ca.der"
  openssl x509 -inform der -in "${WORK}/site/ca.der" -out "${ca}"
  expect 69 'openssl fails here: openssl: surprise' "${prepare[@]}"
  rm "${WORK}/tools/openssl"
  expect 78 'ca.crt is not valid' "${prepare[@]}"
  assert_output --partial 'copy certificates/ca.crt from another host'
  sed -i 3d "${ca}"
  expect 3 'ERROR    ca.crt is not valid' triage.sh --host host-1
}

@test "triage does not take a failed docker for a Swarm without a leader, nor a failed openssl for the right CA" {
  back_up
  break_program docker 'node ls *'
  expect 75 'could not verify that Docker and the Swarm are working: docker: surprise' triage.sh --host host-1 --limit 10
  break_program openssl '*-outform der'
  expect 75 'could not verify that backup' triage.sh --host host-1 --limit 10
}
