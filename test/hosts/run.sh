#!/usr/bin/env bash
# Tests the scripts with the programs of other distributions. Run it as root. With --all, every test of the scripts runs
# with each set of programs, and not only the quick ones. Ends with one line: hosts: N passed, N failed.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

cases=(--filter-tags quick --filter-tags hosts)
if [[ "${1:-}" == '--all' ]]; then cases=(--filter-tags '!exhaustive'); fi
export BATS_LIB_PATH="${PWD}/node_modules" GENERATED="${PWD}/.cache/hosts-bundles" SKIP_COMPILE=yes

run_suites() {
  local userland
  # Each test may mount, and has a network of its own.
  local -a bats=(unshare --mount --net --pid --fork --kill-child --mount-proc node_modules/bats/bin/bats --tap --timing)
  "${bats[@]}" test/hosts || echo 'not ok test/hosts'
  for userland in current oldest; do
    echo "# with the ${userland} programs"
    bash test/hosts/userland.sh "${userland}" "${bats[@]}" test/hosts || echo "not ok test/hosts, ${userland}"
    bash test/hosts/userland.sh "${userland}" bash test/scripts/run.sh "${cases[@]}" || echo "not ok scripts, ${userland}"
    # The fake world has no real curl or etcd.
    bash test/hosts/userland.sh "${userland}" bash test/backups/run.sh --filter-tags hosts || echo "not ok backups, ${userland}"
  done
}

bash test/prerequisites.sh
type age bindfs rclone rsync /usr/sbin/sshd sudo >/dev/null 2>&1 \
  || bash test/tools/install-packages.sh age bindfs openssh-server rclone rsync sudo
bash test/packages.sh .cache/uutils trixie rust-coreutils libc6 libgcc-s1 libselinux1 libpcre2-8-0 libonig5
test/tools/node test/goldens.ts --bundles "${GENERATED}"
run_suites | tee .cache/hosts.tap
awk '/^ok / && !/ # skip/ { passed++ } /^not ok / { failed++ }
  END { printf "hosts: %d passed, %d failed\n", passed, failed; exit failed > 0 }' .cache/hosts.tap
