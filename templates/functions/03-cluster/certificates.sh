# Issues certificates with the cluster's own certificate authority (CA).

# Reissues the certificate PATH.crt, so that it also covers this host's new address. It keeps its key and its existing
# names. The CA's private key is piped from etcd to openssl, so that the key is never written to a file.
# Changes for its caller: rewrites the given certificate.
reissue_certificate() {
  local path="$1"
  local names serial error
  names=$(call_openssl x509 -noout -ext subjectAltName -in "${path}.crt" | sed -n '2{s/IP Address/IP/g; s/ //g; p}')
  printf '%s\n' 'keyUsage=critical,digitalSignature,keyEncipherment' 'extendedKeyUsage=serverAuth,clientAuth' \
    "subjectAltName=${names},IP:${ADDRESS}" >"${SCRATCH}/extensions"
  : >"${SCRATCH}/request"
  error=$(get_openssl_output x509 -x509toreq -in "${path}.crt" -signkey "${path}.key" -out "${SCRATCH}/request")
  if [[ ! -s "${SCRATCH}/request" ]]; then
    die 75 "could not make a signing request from ${path}.crt and its key: ${error}" \
      'restore both files from a backup, then run this script again'
  fi
  serial=$(openssl rand -hex 15)
  if ! get_control_plane_etcd_value /root_ca | jq -r '.key_pem | @base64d' \
    | openssl x509 -req -in "${SCRATCH}/request" -extfile "${SCRATCH}/extensions" -sha256 -days 7300 \
      -set_serial "0x${serial}" -CA certificates/ca.crt -CAkey /dev/stdin \
      -out "${SCRATCH}/certificate" 2>"${SCRATCH}/error"; then
    die 75 "could not sign ${path}.crt with the CA in etcd: $(<"${SCRATCH}/error")" 'run this script again'
  fi
  rewrite_file "${path}.crt" <"${SCRATCH}/certificate"
}
