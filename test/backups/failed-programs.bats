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
    assert_equal "$(get_record backup complete)" no
  done
}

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

@test "a failed flock is not another backup" {
  back_up
  break_program flock '--timeout 0 *'
  back_up 1 'flock: surprise'
  refute_output --partial 'another backup'
}

@test "a rehearsal blames neither the key, the copy nor the stack file" {
  local rehearsal=(before/rehearse-on-host-1.sh --apply --identity "${WORK}/key")
  BUNDLE=encrypted back_up
  for call in 'age --decrypt *' 'cmp -- *' 'docker stack config *'; do
    break_program "${call%% *}" "${call#* }"
    BUNDLE=encrypted expect 1 "${call%% *}: surprise" "${rehearsal[@]}"
    refute_output --regexp 'does not decrypt|differs from|rejects the stack file'
    break_program "${call%% *}" nothing
  done
}
