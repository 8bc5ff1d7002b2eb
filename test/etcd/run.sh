#!/usr/bin/env bash
# Runs phases 1 to 3 and the rollback against real etcd 3.6 members with TLS and authentication. Only Docker is faked.
# It needs root, because it runs in namespaces of its own. The output is TAP.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

tools=$(test/tools/tsx test/tools/build.ts)
work=$(mktemp -d)
machine=''

clean_up() {
  # This ends every process in its namespace.
  if [[ -n "${machine}" ]]; then kill -KILL "${machine}" 2>/dev/null || true; fi
  rm -rf -- "${work:?}"
}
trap clean_up EXIT
trap 'exit 143' TERM
trap 'exit 130' INT

compile_bundle() {
  local name="$1" filter="$2"
  jq --arg work "${work}" '.recovery += {tools: {directory: "\($work)/tools"}}
    | .swarm = {dockerSocket: "\($work)/docker.sock", stackFile: "\($work)/stack.yaml"}
    | .hosts[].dataDirectory = "\($work)/hosts/host 1" | '"${filter}" \
    generated/three-servers-two-lost/inventory.json >"${work}/${name}.json"
  test/tools/tsx compiler/cli.ts compile "${work}/${name}.json" --out "${work}/${name}" --no-lint >/dev/null
}

compile_bundle bundle '.hosts[0].addresses += ["203.0.113.1"]' # a public address, which the machine cannot bind
compile_bundle outdated '.hosts[2].id = "host-9"'
debian_11="${PWD}/.cache/debian-11"
bash test/etcd/release.sh "${debian_11}" || true # machine.sh reports it
unshare --mount --net --pid --fork --kill-child --mount-proc bash test/etcd/machine.sh "${tools}" "${work}" "${debian_11}" &
machine=$!
wait "${machine}"
