# shellcheck shell=bash
# Simulates openssl for the certificates of Swarm nodes, and for the random part of a recovery ID. That part changes
# only when another cluster has started, so that tests can compare an interrupted run with an uninterrupted one.

is_mutation() { false; }

respond() {
  local node swarm number
  if [[ "$1" == rand ]]; then
    take number cluster-changes 0
    printf '5eed%08x\n' "${number}"
  elif [[ "$*" =~ ^s_client.*\ -connect\ ([^ ]+) ]]; then
    load cluster
    connect "${BASH_REMATCH[1]}"
    if [[ "${LISTENER}" != swarm ]]; then
      printf 'connect:errno=111\n' >&2
      return 1
    fi
    take swarm "host/${AT}/swarm-id"
    take node "host/${AT}/node"
    printf 'certificate of node %s in Swarm %s\n' "${node}" "${swarm}"
  elif read -r _ _ _ node _ _ swarm && [[ -n "${swarm}" ]]; then
    printf 'subject=\n'
    printf '    %-25s = %s\n' organizationName "${swarm}" organizationalUnitName swarm-manager commonName "${node}"
  else
    printf 'Could not read certificate\n' >&2
    return 1
  fi
}
