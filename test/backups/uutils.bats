#!/usr/bin/env bats
# A host whose coreutils are those of uutils, as on Ubuntu since 25.10.
load case

# They come from a newer Debian, so they run with its C library.
install_uutils() {
  local root="${PWD}/.cache/uutils" loader name
  loader=$(find "${root}/usr" -name 'ld-linux*' -type f -print -quit)
  local -a uutils=("${loader}" --library-path "${loader%/*}" "${root}/usr/bin/coreutils")
  for name in $("${uutils[@]}" --list); do
    printf '#!/bin/sh\nexec %s %s "$@"\n' "${uutils[*]@Q}" "${name}" >"${WORK}/tools/${name}"
    chmod 755 "${WORK}/tools/${name}"
  done
  [[ "$("${WORK}/tools/stat" --version)" != *GNU* ]]
}

# bats test_tags=exhaustive
@test "backup, rehearsal, monitoring and restore work with uutils" {
  BUNDLE=encrypted
  install_uutils
  back_up
  rehearse
  expect 1 'last backup 0 hours ago; last off-host copy 0 hours ago' before/watch.sh
  run bash "${WORK}/${BUNDLE}/triage.sh" --limit 20
  assert_line --regexp '^OK .*tar is intact'
  stop_control_plane
  expect 3 'checks passed' 01-prepare-on-host-1.sh --fenced host-2,host-3
  rm -r "${DATA}"
  expect 0 'Done.' 01-prepare-on-host-1.sh --apply --fenced host-2,host-3 --from "${WORK}"/remote/acme/*.age \
    --identity "${WORK}/key"
  expect 0 'Done.' 02-restore-on-host-1.sh --apply
}
