# shellcheck shell=bash
# A host for watch.sh to run on, with fakes of curl (a three-member etcd) and docker.

# Copies the scripts of a bundle to a directory that stands in for a healthy host.
create_watched_host() {
  local bundle="$1"
  root="$2" data="$2/data"
  mkdir -p "${root}"/{bin,before,etc} "${data}/certificates" "${data}/plan-recovery/snapshots"
  install_bundle "${bundle}"
  cat >"${root}/bin/curl" <<'CURL'
#!/usr/bin/env bash
cd "${0%/bin/curl}"
url="${*: -1}" handshake=0.012345 status=0
member="${url#https://192.168.104.}"
case "$(<"host-${member%%:*}") ${url}" in
  off\ * | starting\ *:2379/*) handshake=0.000000 status=7 ;;
  slow\ *:2379/*) status=28 ;;
  leader\ *serializable*) cat alarm 2>/dev/null || printf '{"health":"true","reason":""}' ;;
  leader\ */health*) printf '{"health":"true","reason":""}' ;;
  leaderless\ */health*) printf '{"health":"false","reason":"RAFT NO LEADER"}\n' ;;
  */members)
    host="host-${member%%:*}"
    [[ "$*" != *--include* ]] || printf 'HTTP/1.1 200 OK\r\nX-Etcd-Cluster-Id: %s\r\n\r\n' "$(<"${host}.cluster")"
    cat "${host}.members" 2>/dev/null || cat members
    ;;
  *) cat "${url##*/}" ;;
esac
[[ "$*" != *time_appconnect* ]] || printf ' %s' "${handshake}"
exit "${status}"
CURL
  printf '%s\n' '#!/usr/bin/env bash' "cat \"${root}/docker-\$1\"" >"${root}/bin/docker"
  chmod +x "${root}"/bin/*
  set_members voter voter voter
  set_states leader leader leader
  set_cluster_ids c1 c1 c1
  set_database_size 20480
  set_host host-1
  issue_certificate 400
  cp "${data}"/certificates/{etcd-user,ca}.crt
  touch "${root}/backup.tar"
  write_status backup now "file ${root}/backup.tar" 'complete yes'
  write_status off-host-copy now
  printf '%s\n' 'quorum etcd 2 3 yes 0' 'database db'{1,2}' 2 3 yes 60' >"${data}/plan-recovery/exposure"
  write_status rehearsal now 'result passed'
}

install_bundle() {
  local bundle="$1" script
  for script in triage.sh before/watch.sh; do
    sed -E "s# PATH='# PATH='${root}/bin:#; s#/etc/#${root}/etc/#g
      s#/data/pgedge/control-plane#${data}#" "${bundle}/${script}" >"${root}/${script}"
  done
  touch "${root}"/before/{backup,rehearse}.sh
  (cd "${root}" && sha256sum triage.sh before/*.sh >SHA256SUMS)
}

# Takes "voter" or "learner" for each member.
set_members() {
  jq -nc '$ARGS.positional | to_entries | map((.key + 1) as $n | {id: $n, peerURLs: ["https://192.168.104.\($n):2380"]}
    + (if .value == "learner" then {isLearner: true} else {} end)
    + {name: "host-\($n)", clientURLs: ["https://192.168.104.\($n):2379"]})' --args "$@" >"${root}/members"
}

# Takes leader, leaderless, starting (restarted without a leader), slow or off for each member.
set_states() {
  local number
  for ((number = 1; number <= $#; number++)); do echo "${!number}" >"${root}/host-${number}"; done
}

set_cluster_ids() {
  local number
  for ((number = 1; number <= $#; number++)); do echo "${!number}" >"${root}/host-${number}.cluster"; done
}

# Makes host-1 a cluster of its own, while the others still list all three members.
restore_on_first_host() { jq -c '.[:1]' "${root}/members" >"${root}/host-1.members"; }

set_database_size() {
  printf '%s\n' "etcd_mvcc_db_total_size_in_bytes $1" 'etcd_server_quota_backend_bytes 8.589934592e+09' >"${root}/metrics"
}

set_host() { echo "{\"etcd_username\":\"host-$1\",\"etcd_password\":\"secret\"}" >"${data}/generated.config.json"; }

# One second later it has a whole day less left, so tests accept both numbers.
issue_certificate() {
  local days="$1" name="${2:-${data}/certificates/etcd-user}"
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout "${name}.key" -subj /CN=ca \
    -days "${days}" -out "${name}.crt" 2>/dev/null
}

write_status() {
  local name="$1" timestamp
  timestamp=$(date -d "$2" +%s)
  printf '%s\n' "time ${timestamp}" "${@:3}" >"${data}/plan-recovery/${name}"
}
