#!/usr/bin/env bash
# triage.sh on a machine that has the three members of a real etcd, with the certificates and users of the Control
# Plane. Only Docker is a fake. In namespaces of its own, as root. TAP.
# shellcheck disable=SC2310,SC2312  # what is masked here differs from what is wanted, and is seen
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.." || exit
if [[ -z "${TOOLS:-}" ]]; then
  TOOLS=$(npx tsx test/tools/build.ts)
  ROOM=$(mktemp -d)
  export TOOLS ROOM
  jq --arg tools "${ROOM}/bin" '.recovery.tools = {directory: $tools}' generated/three-servers-two-lost/inventory.json \
    >"${ROOM}/inventory.json"
  node_modules/.bin/tsx test/monitoring/emit.ts "${ROOM}/inventory.json" "${ROOM}" || exit
  status=0
  unshare --mount --net --pid --fork --kill-child --mount-proc bash "${BASH_SOURCE[0]}" || status=$?
  rm -rf -- "${ROOM}"
  exit "${status}"
fi

data='/data/pgedge/control-plane'
number=0 failed=0
ok() { # STATUS WHAT
  number=$((number + 1))
  if (($1 == 0)); then
    echo "ok ${number} - $2"
  else
    echo "not ok ${number} - $2"
    sed 's/^/# /' "${ROOM}/said"
    failed=$((failed + 1))
  fi
}
ends() { # STATUS WHAT ARGUMENT...
  local status=0
  bash "${ROOM}/triage.sh" --host host-1 "${@:3}" >"${ROOM}/said" 2>&1 </dev/null || status=$?
  ((status == $1)) || echo "# status ${status}"
  ok "$((status != $1))" "$2"
}
says() { # TEXT
  local status=0
  grep -qF -- "$1" "${ROOM}/said" || status=1
  ok "${status}" "it says: $1"
}
evidence() { # FILTER WANT
  local seen
  seen=$(sed -n '/^{/,/^}/p' "${ROOM}/said" | jq -rc "$1")
  [[ "${seen}" == "$2" ]] || echo "# $1 is ${seen}"
  [[ "${seen}" == "$2" ]]
  ok "$?" "evidence: $1 is $2"
}

certify() { # NAME CN [SAN]
  openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout "$1.key" -subj "/CN=$2" 2>/dev/null \
    | openssl x509 -req -CA "${ROOM}/ca.crt" -CAkey "${ROOM}/ca.key" -CAcreateserial -days 400 -out "$1.crt" \
      -extfile <(printf 'extendedKeyUsage=serverAuth,clientAuth\n%s\n' "${3:+subjectAltName=$3}") 2>/dev/null
}
place_of() { if (($1 == 1)); then echo "${data}"; else echo "${ROOM}/host-$1"; fi; }
serve() { # HOST_NUMBER [new]: its member, as the Control Plane starts it
  local place at="192.168.104.$1"
  local -a tls=()
  place=$(place_of "$1")
  for tls in peer- ''; do
    set -- "$@" "--${tls}trusted-ca-file" "${place}/certificates/ca.crt" "--${tls}cert-file" \
      "${place}/certificates/etcd-server.crt" "--${tls}key-file" "${place}/certificates/etcd-server.key"
  done
  etcd --name "host-$1" --data-dir "${place}/etcd" --log-level error --listen-client-urls "https://${at}:2379" \
    --advertise-client-urls "https://${at}:2379" --listen-peer-urls "https://${at}:2380" \
    --initial-advertise-peer-urls "https://${at}:2380" --peer-client-cert-auth --client-cert-auth \
    --initial-cluster 'host-1=https://192.168.104.1:2380,host-2=https://192.168.104.2:2380,host-3=https://192.168.104.3:2380' \
    "${@:2}" >"${ROOM}/etcd-$1.log" 2>&1 &
  pid["$1"]="$!"
  disown "$!"
}
again() { # COMMAND...: until it works
  local tries
  for tries in {1..60}; do
    if "$@" >/dev/null 2>&1; then return; fi
    sleep 0.5
  done
  echo "Bail out! after ${tries} tries: $*"
  exit 1
}
end() { kill -KILL "${pid["$1"]}" && sleep 0.2; }

ip link set lo up
ip link add name lan type bridge && ip link set lan up
for host in 1 2 3; do ip address add "192.168.104.${host}/24" dev lan; done
mkdir -p /data
mount -t tmpfs tmpfs /data
mount -t tmpfs tmpfs /dev/shm
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout "${ROOM}/ca.key" -out "${ROOM}/ca.crt" \
  -days 400 -subj /CN=ca 2>/dev/null
pid=()
for host in 1 2 3; do
  place=$(place_of "${host}")
  mkdir -p "${place}/certificates"
  cp -- "${ROOM}/ca.crt" "${place}/certificates/"
  certify "${place}/certificates/etcd-server" "host-${host}" "IP:192.168.104.1,IP:192.168.104.2,IP:192.168.104.3"
  certify "${place}/certificates/etcd-user" "host-host-${host}"
  echo "{\"etcd_username\": \"host-host-${host}\", \"etcd_password\": \"secret\"}" >"${place}/generated.config.json"
done
mkdir "${ROOM}/bin"
ln -s "${TOOLS}"/etcd* "${ROOM}/bin/"
cat >"${ROOM}/bin/docker" <<DOCKER
#!/usr/bin/env bash
case "\$*" in
  *) [[ ! -e ${ROOM}/hangs ]] || exec sleep 60 ;;&
  *LocalNodeState*) echo 'active true ' ;;
  *DockerRootDir*) echo ${ROOM}/docker ;;
  'ps --all'*) echo container ;;
  'ps '*) cat ${ROOM}/container 2>/dev/null || true ;;
  *Mounts*) echo ${data} ;;
  *Env*) cat ${ROOM}/environment 2>/dev/null || true ;;
  'node ls') [[ -e ${ROOM}/leader ]] ;;
  *) exit 1 ;;
esac
DOCKER
chmod +x "${ROOM}/bin/docker"
export PATH="${ROOM}/bin:${PATH}"
for host in 1 2 3; do serve "${host}"; done
touch "${ROOM}/leader"
echo container >"${ROOM}/container"
export ETCDCTL_CACERT="${data}/certificates/ca.crt" ETCDCTL_CERT="${data}/certificates/etcd-user.crt" \
  ETCDCTL_KEY="${data}/certificates/etcd-user.key" ETCDCTL_ENDPOINTS='https://192.168.104.1:2379'
again etcdctl put key value
etcdctl put "/PGEDGE-$(openssl x509 -in "${ROOM}/ca.crt" -outform der | sha256sum | cut -d ' ' -f 1)-1" 1 >/dev/null

mkdir -p "${data}/plan-recovery/snapshots"
etcdctl snapshot save "${data}/plan-recovery/snapshots/good.db" >/dev/null 2>&1
(head -c 5000 "${data}/plan-recovery/snapshots/good.db" && echo x \
  && tail -c +5003 "${data}/plan-recovery/snapshots/good.db") >"${data}/plan-recovery/snapshots/bad.db"
find "${data}" | sort >"${ROOM}/files"

ends 0 'three members with a leader' --limit 20
says 'N=3, quorum 2: host-1, host-2, host-3 with a leader. The quorum is not lost, and there is nothing to recover.'
says "problem  ${data}/plan-recovery/snapshots/bad.db is damaged"
ends 1 'watch.sh: all is well, apart from a rehearsal' --watch-line
says 'WARNING: there is no rehearsal; 3 of 3 voters answer, and 2 are needed; the first certificate ends in 399 d;'
TIMEFORMAT='%U %S'
{ time for _ in {1..20}; do bash "${ROOM}/before/watch.sh" >/dev/null; done; } 2>&1 \
  | awk '{ printf "# watch.sh takes %.0f ms of processor time\n", ($1 + $2) * 50 }'

end 3
sleep 3
ends 0 'the leader is one of two' --limit 20
says 'with a leader; host-3 not answering. The quorum is not lost. If a recovery was begun'
ends 1 'watch.sh: no more voter may be lost' --watch-line
says 'WARNING: 2 of 3 voters answer, and 2 are needed;'

end 2
sleep 3
rm -- "${ROOM}/leader"
ends 3 'two of three are gone' --json --limit 20
cp -- "${ROOM}/said" "${ROOM}/first"
says 'N=3, quorum 2: host-1 answering without a leader; host-2, host-3 not answering. The quorum is lost, unless 2 of'
says 'problem  Docker answers, and its Swarm has no leader. Do: phase 1 revives it if its quorum is lost'
evidence '[.verdict.state, .data.state, .data.revision, .hosts["host-1"].etcd, .hosts["host-2"].etcd]' \
  '["lost","running",3,"no-leader","closed"]'
evidence '[.snapshots[] | [.revision, .checksum]]' '[[null,null],[3,"good"]]'
sed -n '/^{/,/^}/p' "${ROOM}/said" >"${ROOM}/evidence-host-1.json"
node_modules/.bin/tsx test/scripts/evidence.ts "${ROOM}/evidence-host-1.json" >"${ROOM}/said" 2>&1
says 'as the schema says'
find "${data}" | sort | diff "${ROOM}/files" - >"${ROOM}/said"
ok "$?" 'nothing has changed'

ends 2 'watch.sh: the quorum is lost' --watch-line
says 'CRITICAL: etcd has no leader: run triage.sh;'

touch "${ROOM}/hangs"
began=$(date +%s%N)
ends 3 'also if Docker hangs'
echo "# after $((($(date +%s%N) - began) / 1000000)) ms"
says 'Docker does not answer'
rm -- "${ROOM}/hangs"

end 1
serve 1
sleep 2
ends 3 'a member that has had no leader since its start' --limit 20
says 'N=3, quorum 2: host-1 answering without a leader'
ends 2 'watch.sh: that member, too' --watch-line
says 'CRITICAL: etcd has no leader'

end 1
ends 75 'the container runs, and nothing answers at the port' --limit 20
says 'The Control Plane of this host does not answer where the inventory says.'
rm -- "${ROOM}/container"
ends 3 'a stopped member' --limit 20
says 'note     the data of this host hold raft index'
touch "${ROOM}/hangs"
ends 3 'a stopped member, and a Docker that hangs'
rm -- "${ROOM}/hangs"
ends 3 'its revision, from a copy' --limit 20 --deep --json
evidence '[.data.state, .data.revision]' '["copy",3]'
sed -n '/^{/,/^}/p' "${ROOM}/said" >"${ROOM}/copy.json"
find /dev/shm -mindepth 1 >"${ROOM}/said"
[[ ! -s "${ROOM}/said" ]]
ok "$?" 'it leaves nothing in memory'
echo PGEDGE_HTTP__PORT=3001 >"${ROOM}/environment"
ends 75 'a stopped service with another port: the others may run there, too' --limit 20
says 'problem  the API of control-plane_host-1 has port 3001, not 3000'
rm -- "${ROOM}/environment"

# --- what it compares, on any machine
mkdir -p "${ROOM}/host-2" "${ROOM}/host-1"
echo '{"recovery": {"host": "host-2"}}' >"${ROOM}/host-2/plan.json"
jq '.time |= (fromdate + 60 | todate) | .host = "host-2" | .data.revision = 9 | .hosts["host-2"] = .hosts["host-1"]
  | .hosts["host-1"] = {mode: "server", etcd: "closed"}' "${ROOM}/evidence-host-1.json" >"${ROOM}/evidence-host-2.json"
bash "${ROOM}/triage.sh" --compare "${ROOM}"/evidence-host-*.json --without host-3 >"${ROOM}/said" 2>&1
ok "$?" 'it recommends the host that holds the most'
says 'Recover on host-2: it holds the most of the hosts compared, revision 9'
says "Bundle: ${ROOM}/host-2"
says 'First command: log in to host-2 (192.168.104.2), change to this folder there, and run: bash recover.sh'
echo '{' >"${ROOM}/evidence-bad.json"
(cd "${ROOM}" && bash triage.sh --compare evidence-*.json --json) >"${ROOM}/said" 2>&1
[[ "$?" == 78 ]]
ok "$?" 'it recommends none if a file is no evidence'
evidence '[.host, (.ranking | length), .problems[0]]' \
  '[null,2,"evidence-bad.json: it is not one JSON object. Collect it again, or leave the file out"]'

# --- options
ends 64 'an unknown argument' --apply
ends 64 'evidence without --compare' evidence.json
ends 64 '--compare without evidence' --compare
ends 64 'a limit that is no number' --limit soon
ends 0 'help' --help

# --- members vote, and not hosts: with a learner, two of three hosts run and the quorum is lost
echo container >"${ROOM}/container"
for host in 1 2 3; do serve "${host}"; done
again etcdctl put key value
third=$(etcdctl member list | sed -n 's/^\([0-9a-f]*\),.*host-3,.*/\1/p')
again etcdctl member remove "${third}"
end 3
rm -r -- "${ROOM}/host-3/etcd"
again etcdctl member add host-3 --learner --peer-urls https://192.168.104.3:2380
serve 3 --initial-cluster-state existing
sleep 3
kill -STOP "${pid[2]}"
sleep 3
ends 75 'a paused voter has not said that it has no leader' --limit 5
says 'host-2, host-3 with no clear answer'
kill -CONT "${pid[2]}"
sleep 2
ends 0 'two voters and a learner' --limit 20
says 'N=2, quorum 2: host-1, host-2, host-3 with a leader'
ends 1 'watch.sh: a learner has no vote' --watch-line
says '2 of 2 voters answer, and 2 are needed;'
end 2
sleep 3
ends 3 'a voter and a learner' --limit 20
says 'N=2, quorum 2: host-1 answering without a leader; host-3 with no clear answer; host-2 not answering. The quorum is'

# --- a user who is not root cannot ask
chmod 755 "${ROOM}" && chmod 700 "${data}" && chmod 1777 /dev/shm
setpriv --reuid 65534 --regid 65534 --clear-groups bash "${ROOM}/triage.sh" --host host-1 >"${ROOM}/said" 2>&1
[[ "$?" == 75 ]]
ok "$?" 'without root'
says 'Members are asked with the certificates of this host, which only root can read.'

echo "1..${number}"
echo "triage: $((number - failed)) passed, ${failed} failed"
((failed == 0))
