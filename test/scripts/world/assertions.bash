# shellcheck shell=bash
# For bats: what the scripts have done, and assertions about it.

# Prints the faked calls, one per line: M (a change) or -, the host, and the command.
journal() (
  untraced
  local field line=''
  while IFS= read -r -d '' field; do
    if [[ "${field}" == $'\x1e' ]]; then
      printf '%s\n' "${line# }"
      line=''
    else
      printf -v line '%s %q' "${line}" "${field}"
    fi
  done <"${WORLD}/journal"
)

# Prints the calls that changed the world.
changes() {
  journal | sed -n 's/^M [^ ]* //p'
}

# Prints every file of the disks and the state, with its attributes and checksum.
fingerprint() {
  (
    cd "${WORLD}" || exit 1
    find disk -mindepth 1 -printf '%p|%y|%m|%u|%g|%l\n' | sort
    find disk -type f -print0 | sort -z | xargs -0 sha256sum
    find state -type f -print0 | sort -z | xargs -0 sha256sum
    find disk -name steps | sort | while IFS= read -r file; do list_recorded_steps "${file}" | sed "s|^|step ${file%/*} |"; done
  )
}

# list_recorded_steps FILE prints the steps that count as finished in that record.
list_recorded_steps() {
  if [[ -e "$1" ]]; then awk '{ last[$1] = $2 } END { for (step in last) if (last[step] + 0) print step }' "$1" | sort; fi
}

# Prints the fingerprint of a host's disk, without plan-recovery/ and Docker's files.
data_tree() {
  (
    cd "${WORLD}/disk/$1" || exit 1
    find . \( -path '*/plan-recovery' -o -path ./var/lib/docker \) -prune -o -mindepth 1 \
      -printf '%p|%y|%m|%u|%g\n' | sort
    find . \( -path '*/plan-recovery' -o -path ./var/lib/docker \) -prune -o -type f -print0 | sort -z | xargs -0 sha256sum
  )
}

# Reduces a fingerprint to what must be the same however often a script was interrupted.
lasting() {
  grep -vE -e 'plan-recovery/(log|[^/]*/(restore-plan\.json|steps))(\||$)|/attempt-|plan-recovery/snapshots|/specs/' \
    -e '^step .* (client-)?join(-[^ ]*)?$' -e '  state/(members/|job|names|(task|boot)-number)' \
    -e '  state/(host/[^/]*/(seen|container|api|joined|forced-mode|cluster|swarm-next)|service/[^/]*/task)'
}

# Prints the members of the restored cluster, without their ids.
members_now() {
  local current
  { IFS= read -r current <"${WORLD}/state/current"; } 2>/dev/null || return 0
  cut -d '|' -f 2- "${WORLD}/state/members/${current}"
}

assert_ran() {
  if ! journal | grep -qE -- "$1"; then
    journal | batslib_decorate "never ran: $1" | fail
  fi
}

assert_not_ran() {
  if journal | grep -qE -- "$1"; then
    journal | grep -E -- "$1" | batslib_decorate "ran: $1" | fail
  fi
}

# assert_order PATTERN...: each first occurrence after the one before it.
assert_order() {
  local pattern line last=0
  for pattern in "$@"; do
    line=$(journal | grep -nE -m 1 -- "${pattern}" | cut -d: -f1)
    if [[ -z "${line}" ]] || ((line <= last)); then
      journal | batslib_decorate "not in this order: ${pattern}" | fail
    fi
    last="${line}"
  done
}

# assert_unchanged FINGERPRINT_FILE
assert_unchanged() {
  if ! diff <(fingerprint) "$1" >"${WORLD}/tmp/diff"; then
    batslib_decorate 'the world has changed' <"${WORLD}/tmp/diff" | fail
  fi
}

# Asserts the exit status of the last script, and shows its output otherwise.
assert_ended() {
  if [[ "${status}" != "$1" ]]; then
    batslib_decorate "ended with ${status}, not $1" <<<"${output}" | fail
  fi
}

# assert_refuses STATUS TEXT
assert_refuses() {
  assert_ended "$1"
  assert_output --partial "$2"
}

# Asserts that the world has recorded no violation, no secret has leaked, and nothing is left behind.
assert_sound() {
  if [[ -e "${WORLD}/violations" ]]; then
    batslib_decorate 'violations' <"${WORLD}/violations" | fail
  fi
  local secrets='secret-of-|database-secret|0s3cr3t|43fd95d275b5d48a4414c0df0b6b8b87'
  if tr '\0' ' ' <"${WORLD}/journal" | grep -qE "${secrets}"; then
    tr '\0\036' ' \n' <"${WORLD}/journal" | grep -E "${secrets}" \
      | batslib_decorate 'a secret in an argument list' | fail
  fi
  find "${WORLD}/disk" -type f -path '*/plan-recovery/*' ! -path '*/before*/*' ! -path '*/attempt-*' ! -name '*.tar' \
    ! -path '*/undone*' ! -path '*/copy/*' ! -name '*.db' ! -path '*/half/*' ! -path '*/new/*' -print0 \
    | xargs -0 -r grep -lE "${secrets}" >"${WORLD}/tmp/secrets" || true
  if [[ -s "${WORLD}/tmp/secrets" ]]; then
    batslib_decorate 'a secret in a file of ours' <"${WORLD}/tmp/secrets" | fail
  fi
  if [[ "${output:-}" =~ ${secrets} ]]; then fail 'a secret in the output'; fi
  if find "${WORLD}/disk" -path '*/plan-recovery/log' ! -perm 600 | grep -q .; then
    fail 'a log others can read'
  fi
  if [[ -n "$(find "${WORLD_MEMORY}" -mindepth 1)" ]]; then fail 'something is left in memory'; fi
  if [[ -s "${WORLD}/left" ]]; then fail 'a process is left'; fi
}
