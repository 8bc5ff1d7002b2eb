#!/usr/bin/env bats
# A host's configuration, certificates or data are missing, damaged, expired or another host's.
load ../scripts/case

refuses_damage() {
  build_world "${three}"
  eval "$1"
  refused 78 "$2" "${prepare}"
}

while IFS='|' read -r name damage message; do
  bats_test_function --description "phase 1 refuses a host with ${name}" -- refuses_damage "${damage}" "${message}"
done <<'CASES'
no generated.config.json|rm -- "$(here generated.config.json)"|contains no Control Plane data
half a generated.config.json|printf '{"etcd_us' >"$(here generated.config.json)"|generated.config.json
another host's generated.config.json|sed -i s/host-host-1/host-host-2/ "$(here generated.config.json)"|belongs to etcd user host-host-2
no password|sed -i 's/"etcd_password":"[^"]*",//' "$(here generated.config.json)"|has no etcd credentials
no database|rm -- "$(here etcd/member/snap/db)"|etcd/member/snap/db
no log|rm -- "$(here etcd/member/wal)"/*|write-ahead log
no certificate|rm -- "$(here certificates/etcd-user.crt)"|etcd-user.crt
an empty key|: >"$(here certificates/etcd-user.key)"|empty or incomplete (etcd-user.key)
a garbled key|sed -i '/^-----/!s/.*/garbled/' "$(here certificates/etcd-user.key)"|etcd-user.key does not match etcd-user.crt
half a certificate|head -c 200 "${WORLD_SUITE}/ca/host-1/etcd-user.crt" >"$(here certificates/etcd-user.crt)"|etcd-user.crt
a stranger's CA|cp -- "${WORLD_SUITE}/ca/stranger.crt" "$(here certificates/ca.crt)"|verification failed
another certificate's key|cp -- "${WORLD_SUITE}/ca/host-2/etcd-server.key" "$(here certificates/)"|etcd-server.key does not match etcd-server.crt
the certificate of another address|cp -- "${WORLD_SUITE}/ca/host-2/"etcd-server.* "$(here certificates/)"|etcd-server.crt does not cover 192.168.104.1
CASES

# issue_certificate FROM UNTIL gives host-1 a client certificate with this validity period.
issue_certificate() {
  local ca="${WORLD_SUITE}/ca" from until
  from=$(date -u -d "$1" +%Y%m%d%H%M%SZ)
  until=$(date -u -d "$2" +%Y%m%d%H%M%SZ)
  openssl req -new -key "${ca}/host-1/etcd-user.key" -subj /CN=host-1 -out "${WORLD}/tmp/request" 2>/dev/null
  mkdir -p "${WORLD}/tmp/demo"
  : >"${WORLD}/tmp/demo/index"
  printf '01\n' >"${WORLD}/tmp/demo/serial"
  printf '[ca]\ndefault_ca=x\n[x]\ndatabase=%s\nserial=%s\nnew_certs_dir=%s\ndefault_md=sha256\npolicy=p\n[p]\ncommonName=supplied\n' \
    "${WORLD}/tmp/demo/index" "${WORLD}/tmp/demo/serial" "${WORLD}/tmp/demo" >"${WORLD}/tmp/demo/config"
  openssl ca -batch -config "${WORLD}/tmp/demo/config" -cert "${ca}/ca.crt" -keyfile "${ca}/ca.key" \
    -startdate "${from}" -enddate "${until}" -notext -in "${WORLD}/tmp/request" \
    -out "$(here certificates/etcd-user.crt)" 2>"${WORLD}/tmp/demo/errors" || cat "${WORLD}/tmp/demo/errors"
}

@test "a certificate outside its validity period is reported before any host is probed" {
  build_world "${three}"
  issue_certificate '-10 days' '-1 day'
  refused 78 'etcd-user.crt is valid from' "${prepare}"
  assert_line --partial 'Fix: set the clock'
  refute_output --partial 'backup'
  assert_not_ran 'curl'
  issue_certificate '+1 day' '+10 days'
  refused 78 'the clock says' "${prepare}"
}

@test "a bare snapshot cannot be restored without the certificates" {
  build_world total-loss
  rm -- "${WORLD}/disk/node-1/${data}/certificates/ca.crt"
  refused 78 'ca.crt' total-loss/node-1/1-prepare.sh
}

@test "a returning host with another cluster's CA is refused" {
  world_before "${reattach}"
  cp -- "${WORLD_SUITE}/ca/stranger.crt" "${WORLD}/disk/host-2/${data}/certificates/ca.crt"
  refused 78 'failed: tls: failed to verify certificate' "${reattach}"
}

# bats test_tags=exhaustive
@test "a backup that fails on a bad certificate prints the command that puts the good one back" {
  local backup="${three}/before/backup.sh@host-1"
  WORLD_INTACT=yes build_world "${three}"
  applied "${backup}"
  cp -- "${WORLD_SUITE}/ca/stranger.crt" "$(here certificates/etcd-user.crt)"
  fault 'etcdctl *--*' fail '1 Error: context deadline exceeded'
  fault 'curl */health*' fail '35 curl: (35) tlsv1 alert unknown ca'
  fails 78 'etcd-user.crt is not valid' "${backup}"
  refute_output --partial -- '--from'
  sed -n 's/.*Fix: .*as root: //p' <<<"${output}" | sed "s,'/,'${WORLD}/disk/host-1/,g" | bash -e
  cmp "${WORLD_SUITE}/ca/host-1/etcd-user.crt" "$(here certificates/etcd-user.crt)"
  clear_faults
  applied "${backup}"
}
