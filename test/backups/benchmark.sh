#!/usr/bin/env bash
# Times the emitted scripts against the bare etcd tools, in alternation, and prints the medians.
# Usage, as root: benchmark.sh [MIB [ROUNDS]]. It needs about eight times that much room in TMPDIR.
# shellcheck disable=SC2154,SC2312  # isolate.sh sets WORK
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
if (($$ != 1)); then
  type age >/dev/null 2>&1 || bash test/tools/install-packages.sh age
  exec bash test/host/isolate.sh bash test/backups/benchmark.sh "$@"
fi
readonly MIB="${1:-2048}" ROUNDS="${2:-3}"
# shellcheck source=test/backups/host.bash
source test/backups/host.bash

# Records elapsed and processor seconds. The latter leave out the etcd server, and hold up better on a busy machine.
measure() {
  local name="$1" TIMEFORMAT='%R %U %S' elapsed processor
  sync -f "${WORK}"
  if ! { time "${@:2}" >"${WORK}/output" 2>&1; } 2>"${WORK}/time"; then
    cat "${WORK}/output"
    exit 1
  fi
  read -r elapsed processor < <(awk '{ print $1, $2 + $3 }' "${WORK}/time")
  echo "${elapsed}" >>"${WORK}/${name}.elapsed"
  echo "${processor}" >>"${WORK}/${name}.processor"
  echo "${name}: ${elapsed} s, ${processor} s of processor time, load $(cut -d ' ' -f 1 /proc/loadavg)"
}

get_median() { sort -n "${WORK}/$1.${clock}" | sed -n "$(((ROUNDS + 1) / 2))p"; }

# Writes values of 4 MiB.
fill_database() {
  local key
  head -c 3M /dev/urandom | base64 -w 0 >"${WORK}/value"
  for ((key = 0; key < MIB / 4; key++)); do
    ctl put --max-request-bytes 10485760 "/filler/${key}" <"${WORK}/value" >/dev/null
  done
  echo "database: $(du -m "${DATA}/etcd/member/snap/db" | cut -f 1) MiB"
}

restore_on_new_machine() {
  bash "${WORK}/plain/host-1/1-prepare.sh" --apply --fenced host-2,host-3 --from "$@" \
    && bash "${WORK}/plain/host-1/2-restore.sh" --apply
}

report() {
  local ours="$1" bare="$2"
  awk -v name="${ours}" -v command="${bare}" -v ours="$(get_median "${ours}")" -v bare="$(get_median "${bare}")" \
    -v status="$(get_median status)" 'BEGIN { printf "%-18s %5.1f s = %.2f x (%s + status, %.1f s) = %.2f x (%s, %.1f s)\n",
      name, ours, ours / (bare + status), command, bare + status, ours / bare, command, bare }'
}

age-keygen -o "${WORK}/key" 2>/dev/null
compile_bundle plain .
compile_bundle encrypted ".before.recipients = [\"$(age-keygen -y "${WORK}/key")\"]"
create_host --snapshot-count 50 --snapshot-catchup-entries 10
fill_database

for ((round = 0; round < ROUNDS; round++)); do
  rm -rf "${WORK}/bare.db" "${BACKUPS}"
  ETCDCTL_COMMAND_TIMEOUT=10m measure save ctl snapshot save "${WORK}/bare.db"
  measure status etcdutl snapshot status "${WORK}/bare.db"
  measure backup bash "${WORK}/plain/before/backup.sh" --apply
  rm -r "${BACKUPS}"
  measure encrypted-backup bash "${WORK}/encrypted/before/backup.sh" --apply
done
mv "${BACKUPS}" "${WORK}/saved"
stop_control_plane
for ((round = 0; round < ROUNDS; round++)); do
  rm -r "${DATA}"
  measure restore etcdutl snapshot restore "${WORK}/bare.db" --data-dir "${DATA}" --bump-revision 1000000000 --mark-compacted
  rm -r "${DATA}"
  measure recovery restore_on_new_machine "${WORK}"/saved/*.tar
  rm -r "${DATA}"
  measure encrypted-recovery restore_on_new_machine "${WORK}"/saved/encrypted/*.age --identity "${WORK}/key"
done

for clock in elapsed processor; do
  echo "${clock} time:"
  for name in backup encrypted-backup; do report "${name}" save; done
  for name in recovery encrypted-recovery; do report "${name}" restore; done
done
