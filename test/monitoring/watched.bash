# shellcheck shell=bash
# A host on which watch.sh runs, with a curl that answers as the members of a cluster of three would.

# watched BUNDLE ROOM: the scripts of the bundle in a room where all is well.
watched() {
  local script
  room="$2" data="$2/data"
  mkdir -p "${room}"/{bin,before} "${data}/certificates" "${data}/plan-recovery/snapshots"
  for script in triage.sh before/watch.sh; do
    sed "s#PATH='#PATH='${room}/bin:#; s#/data/pgedge/control-plane#${data}#" "$1/${script}" >"${room}/${script}"
  done
  sed "s#ROOM#${room}#" >"${room}/bin/curl" <<'CURL'
#!/usr/bin/env bash
for url in "$@"; do
  if [[ "${url}" != https:* ]]; then continue; fi
  member="${url#https://192.168.104.}" seconds=0.012345 answer=''
  case "$(<"ROOM/host-${member%%:*}") ${url}" in
    leader\ */health*) answer='{"health":"true","reason":""}' ;;
    leaderless\ */health*) answer='{"health":"false","reason":"RAFT NO LEADER"}' ;;
    slow\ */health*) ;;
    off\ * | starting\ */health*) seconds=0.000000 ;;
    *) answer=$(<ROOM/members)$'\n' ;; # as etcd does
  esac
  echo "${answer} ${seconds} ${url}"
done
CURL
  chmod +x "${room}/bin/curl"
  members '' '' ''
  are leader leader leader
  this_is host-1
  certify 400
  touch "${data}/plan-recovery/snapshots/20260101T000000Z.db"
  rehearsed passed now
}

members() { # for each member '' or '"isLearner":true,', as etcd writes it
  local ids=(7152236860975373828 11338020468571906854 14510803984808374250) host list=''
  for host in 1 2 3; do
    list+="{\"id\":${ids[host - 1]},\"peerURLs\":[\"https://192.168.104.${host}:2380\"],${!host}\"name\":\"host-${host}\","
    list+="\"clientURLs\":[\"https://192.168.104.${host}:2379\"]},"
  done
  echo "[${list%,}]" >"${room}/members"
}

are() { # STATE...: of each member leader, leaderless, starting without a leader, slow, or off
  echo "$1" >"${room}/host-1"
  echo "$2" >"${room}/host-2"
  echo "$3" >"${room}/host-3"
}

this_is() { echo "{\"etcd_username\":\"host-$1\",\"etcd_password\":\"secret\"}" >"${data}/generated.config.json"; }

certify() { # DAYS
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout /dev/null -subj /CN=ca \
    -days "$1" -out "${data}/certificates/etcd-user.crt" 2>/dev/null
}

rehearsed() { # RESULT TIME
  local at
  at=$(date -d "$2" +%s)
  printf '%s\n' "time ${at}" "result $1" 'snapshot x.db' 'revision 7' 'seconds 9' >"${data}/plan-recovery/rehearsal"
}
