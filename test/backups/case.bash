# shellcheck shell=bash
# shellcheck disable=SC2154,SC2312  # bats and host.bash set the variables
bats_load_library bats-support
bats_load_library bats-assert
load ../tools/shell-errors
load ../backups/host

setup() {
  rm -rf "${DATA:?}" "${WORK:?}"/{remote,share,site}
  cp -a "${WORK}/pristine" "${DATA}"
  mkdir "${WORK}"/{remote,site}
  echo 'A=1' >"${WORK}/site/app.env"
  MOUNTS=()
  reset_fakes
  if [[ -x "${WORK}/jq" ]]; then ln -s "${WORK}/jq" "${WORK}/tools/"; fi # test/timer uses the installed jq
  start_control_plane
}

teardown() {
  stop_control_plane
  if [[ -n "${SERVER_PID:-}" ]]; then kill "${SERVER_PID}"; fi
  if ((${#MOUNTS[@]} > 0)); then umount --lazy "${MOUNTS[@]}"; fi
}

# Mounts something until the test ends.
mount_at() {
  local directory="$1"
  mkdir -p "${directory}"
  mount "${@:2}" "${directory}"
  MOUNTS+=("${directory}")
}

# Lets a test write to a directory of this machine without changing it.
overlay() {
  local directory="$1" layer
  layer=$(mktemp -d -p "${WORK}")
  mkdir "${layer}"/{upper,work}
  mount_at "${directory}" -t overlay -o "lowerdir=${directory},upperdir=${layer}/upper,workdir=${layer}/work" overlay
}

# Runs a script of the bundle named in BUNDLE, and expects an exit status and some text.
expect() {
  local expected="$1" text="$2" script="$3"
  run bash "${WORK}/${BUNDLE:-local}/${script}" "${@:4}" </dev/null
  if ((expected == 0)); then assert_success; else assert_failure "${expected}"; fi
  assert_output --partial -- "${text}"
  refute_output --regexp 'secret-1|AGE-SECRET-KEY'
}

back_up() { expect "${1:-0}" "${2:-Saved: }" before/backup.sh --apply; }

rehearse() { expect "${1:-0}" "${2:-could be recovered today}" before/rehearse.sh --apply; }

newest() { get_etcd_value backup file; }

# Prints the names in the backup directory, with each archive shortened to its sequence number.
kept() { find "${BACKUPS}/" -mindepth 1 -maxdepth 1 -printf '%f\n' | sed -E 's/.*Z-([0-9]+)\.tar$/\1/' | LC_ALL=C sort | xargs; }

# Replaces a program, for the scripts only, with bash code in which `real` is the original.
wrap() {
  local name="$1" code="$2"
  rm -f "${WORK}/tools/${name}"
  printf '#!/bin/bash\nreal() { %q "$@"; }\n%s\n%s\n' "$(type -P "${name}")" "$(declare -f corrupt)" "${code}" \
    >"${WORK}/tools/${name}"
  chmod 755 "${WORK}/tools/${name}"
}

# Changes one byte wherever a file contains the text.
corrupt() {
  local file="$1" text="$2"
  grep -qaF -- "${text}" "${file}" && LC_ALL=C sed -i "s/${text}/X${text:1}/g" "${file}"
}

set_clock() { wrap date "real -d '$1' \"\$@\""; }

edit_json() {
  local file="$1" filter="$2" edited
  edited=$(jq --arg work "${WORK}" "${filter}" "${file}")
  printf '%s\n' "${edited}" >"${file}"
}
