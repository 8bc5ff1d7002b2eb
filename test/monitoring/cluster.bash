# shellcheck shell=bash
# The host of test/host as triage.sh needs it: three members without authentication, and a fake systemctl.
DATA='/data/pgedge/control-plane'
ETCD_FLAGS=(--snapshot-count 5 --client-cert-auth)
# shellcheck source=test/host/host.bash
source test/host/host.bash
ETCD_LOGIN=''

wait_for_no_leader() { retry responds_with 1:2379/health 'NO LEADER'; }

get_revision() { ctl get -w json /token | jq .header.revision; }

# Takes the state of this node, whether it is a manager, and the addresses of the managers that it knows.
set_swarm() {
  local state="$1" is_manager="$2"
  jq -n --arg state "${state}" --argjson is_manager "${is_manager}" '{Swarm:
    {LocalNodeState: $state, ControlAvailable: $is_manager, RemoteManagers: [{Addr: $ARGS.positional[]}]}}' \
    --args "${@:3}" >"${WORK}/swarm/info.json"
}

create_cluster() {
  mkdir -p /data
  mount -t tmpfs tmpfs /data && mount -t tmpfs tmpfs /dev/shm || exit
  create_fakes
  PATH="${WORK}/tools:${PATH}"
  install /dev/stdin "${WORK}/tools/systemctl" <<'END'
#!/usr/bin/env bash
case "$*" in
  *MainPID*) echo 7 ;;
  *LoadState*) echo loaded ;;
esac
END
  set_swarm active true
  set_services control-plane_host-1 other
  set_container /data PGEDGE_HTTP__PORT=3000
  touch "${WORK}/swarm/exited"
  rm -r -- "${WORK}/swarm/certificates"
  create_data_dir
  start_three_members
  ca=$(get_ca_fingerprint)
  retry ctl put /token "PGEDGE-${ca}-1"
  wait_for_text_in_database_file "PGEDGE-${ca}-1"
  revision=$(get_revision)
}

# Packs a snapshot as a minimal backup/1 archive.
write_archive() (
  local snapshot="$1" archive="$2"
  cd "$(mktemp -d -p "${WORK}")" || exit
  cp -- "${snapshot}" snapshot.db
  cp -- "${DATA}/generated.config.json" .
  sha256sum generated.config.json snapshot.db | jq -Rn --arg ca "${ca}" --argjson revision "${revision}" '{format: "backup/1",
    cluster: "acme", host: "host-1", created: (now | floor), $revision, keys: 1, storageVersion: "3.6.0", $ca,
    files: [inputs | {(.[66:]): .[:64]}] | add}' >manifest.json
  sha256sum manifest.json >manifest.sha256
  tar -cf "${archive}" manifest.json manifest.sha256 generated.config.json snapshot.db
)
