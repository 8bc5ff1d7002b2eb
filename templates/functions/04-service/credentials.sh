# Exits unless this machine is the host that the script is meant for, and has that host's etcd credentials. Exports the
# credentials for etcdctl.
require_host_and_etcd_credentials() {
  require_expected_host_and_tools
  require_commands 'etcdctl'
  require_own_etcd_credentials "${DATA_DIR}" "run this script on ${HOST}; on a new machine, run: bash recover.sh"
}

# Exits unless the etcd credentials in the data directory, or in an extracted backup, are this host's own. Exports the
# credentials for etcdctl.
require_own_etcd_credentials() {
  local directory="$1" fix="$2"
  local damage
  damage=$(describe_damaged_credentials "${directory}")
  if [[ -n "${damage}" ]]; then
    require_intact_ca_certificate "${directory}"
    die 78 "${damage}" "${fix}"
  elif ! load_credentials "${directory}"; then
    die 78 "${directory}/generated.config.json is missing or has no etcd credentials" "${fix}"
  fi
  if [[ "${ETCDCTL_USER%%:*}" != "host-${HOST}" ]]; then
    die 78 "${directory} belongs to etcd user ${ETCDCTL_USER%%:*}, not host-${HOST}" \
      "run this script on ${HOST}, with its own data directory"
  fi
}

# Exits unless the etcd credentials in a directory can be read. Exports the credentials for etcdctl. Unlike
# require_own_etcd_credentials, this does not validate them, because check.sh or the previous phase has just done so.
require_readable_etcd_credentials() {
  local directory="$1"
  if ! load_credentials "${directory}"; then
    die 78 "${directory}/generated.config.json is missing or has no etcd credentials" 'run bash recover.sh'
  fi
}

# Prints an error message if any credential file in a data directory is empty or truncated. The Control Plane does not
# fsync these files, so a power cut soon after the host has joined can damage them.
describe_damaged_credentials() {
  local directory="$1"
  local damaged
  damaged=$(list_damaged_credential_files "${directory}") || return
  if [[ -z "${damaged}" ]]; then return 0; fi
  echo "the credentials in ${directory} are empty or incomplete (${damaged}), so the Control Plane cannot start here. A power cut soon after a join can cause this"
}

# Exits if ca.crt is the only damaged credential file. That case has a simple fix: copy the file from any other host.
require_intact_ca_certificate() {
  local directory="$1"
  local damaged
  damaged=$(list_damaged_credential_files "${directory}")
  if [[ "${damaged}" == 'ca.crt' ]]; then
    die 78 "${directory}/certificates/ca.crt is empty or incomplete" \
      'copy certificates/ca.crt from another host of the cluster or from a backup archive, then run this script again'
  fi
}

# Prints the names of the empty or truncated credential files in a data directory, separated by commas.
list_damaged_credential_files() {
  local directory="$1"
  local file damaged=''
  if ! has_generated_config "${directory}"; then return 0; fi
  if is_file_truncated "${directory}/generated.config.json" '\}[[:space:]]*$'; then damaged='generated.config.json'; fi
  for file in "${directory}"/certificates/{ca.crt,etcd-{user,server}.{crt,key}}; do
    if is_file_truncated "${file}" '-----END [A-Z0-9 ]+-----'; then damaged+="${damaged:+, }${file##*/}"; fi
  done
  echo "${damaged}"
}

# Succeeds if a file is readable but cut short, which means that it lacks the given ending (a regular expression).
is_file_truncated() {
  local file="$1" ending="$2"
  local text
  [[ -r "${file}" ]] || return
  IFS= read -rd '' text <"${file}" || true # stops at a NUL byte, which a power cut can leave in a file
  [[ ! "${text}" =~ ${ending} ]]
}

# Exports the etcd credentials from a data directory for etcdctl. The password goes into the environment, because any
# user can read a command line.
load_credentials() {
  local directory="$1"
  export ETCDCTL_CACERT="${directory}/certificates/ca.crt"
  export ETCDCTL_CERT="${directory}/certificates/etcd-user.crt"
  export ETCDCTL_KEY="${directory}/certificates/etcd-user.key"
  export ETCDCTL_USER=''
  if [[ ! -r "${directory}/generated.config.json" ]]; then return 1; fi
  ETCDCTL_USER=$(jq -Rsr 'fromjson? | objects | select(.etcd_username and .etcd_password)
    | "\(.etcd_username):\(.etcd_password)"' "${directory}/generated.config.json") || abort
  [[ -n "${ETCDCTL_USER}" ]]
}

# Exits unless the etcd certificates are signed by the cluster's CA, are currently valid, and match their keys.
require_valid_certificates() {
  local directory="$1"
  local name certified_key public_key fix
  require_signed_certificate "${directory}" ca \
    'copy certificates/ca.crt from another host of the cluster or from a backup archive, then run this script again'
  for name in etcd-user etcd-server; do
    fix=$(get_certificate_repair_advice "${directory}" "${name}")
    require_signed_certificate "${directory}" "${name}" "${fix}"
    certified_key=$(call_openssl x509 -noout -pubkey -in "${directory}/${name}.crt")
    public_key=$(get_openssl_output pkey -pubout -in "${directory}/${name}.key")
    if [[ -z "${certified_key}" || -z "${public_key}" ]]; then # if memory is low, openssl may print nothing
      die 75 "could not read the public key of ${name}.crt and ${name}.key" 'check free -m, then run this script again'
    elif [[ "${public_key}" != "${certified_key}" ]]; then
      die 78 "${name}.key does not match ${name}.crt" "${fix}"
    fi
  done
}

# Prints advice on replacing a bad certificate and its key. It never suggests restoring a whole backup. That would
# discard this host's newer etcd data, and the scripts refuse to restore while the cluster has quorum.
get_certificate_repair_advice() {
  local directory="$1" name="$2"
  local record="${DATA_DIR}/plan-recovery/backup" archive=''
  if ! is_one_of "${directory}" certificates "${DATA_DIR}/certificates"; then
    echo "use another backup archive of ${HOST}"
    return
  fi
  if [[ -r "${record}" ]]; then archive=$(sed -n 's/^file //p' -- "${record}") || return; fi
  if [[ -n "${archive}" ]]; then
    echo "take the certificate and its key from the last backup, as root: tar -xf ${archive@Q} -C ${DATA_DIR@Q} --backup=numbered certificates/${name}.crt certificates/${name}.key"
  else
    echo "copy ${name}.crt and ${name}.key from a backup archive of ${HOST} to ${DATA_DIR}/certificates. If there is no backup, run bash recover.sh on another server, and replace ${HOST}"
  fi
}

# Exits unless a certificate has the CA's signature, and is valid now. The CA's own certificate is signed by itself.
require_signed_certificate() {
  local directory="$1" name="$2" fix="$3"
  local verdict
  verdict=$(get_openssl_output verify -check_ss_sig -CAfile "${directory}/ca.crt" "${directory}/${name}.crt")
  if [[ "${verdict}" == *': OK' ]]; then return 0; fi
  require_working_openssl
  require_clock_in_cert_validity "${directory}/${name}.crt" 'set the clock (timedatectl), then run this script again'
  die 78 "${name}.crt is not valid: ${verdict}" "${fix}"
}

# Exits unless openssl can generate a throwaway key. A broken openssl would make every certificate look invalid.
require_working_openssl() {
  local error
  if ! error=$(openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 2>&1 >/dev/null); then
    die 69 "could not check the certificates, because openssl fails here: ${error:0:500}" \
      'correct the configuration of openssl (openssl.cnf), then run this script again'
  fi
}

require_address_in_certificate() {
  local directory="$1"
  if ! is_certificate_valid_for "${directory}/etcd-server.crt" "${ADDRESS}"; then
    die 78 "etcd-server.crt does not cover ${ADDRESS}" \
      "put ${HOST}'s peer address first in the inventory, or take the right certificate and key from a backup archive. If ${HOST} has moved, add --address ${ADDRESS}"
  fi
}

# Prints the SHA-256 of a CA certificate. This hash identifies the cluster, and is part of the join token in etcd.
get_ca_fingerprint() {
  local certificate="$1"
  call_openssl x509 -in "${certificate}" -outform der | sha256sum | cut -d ' ' -f 1
}
