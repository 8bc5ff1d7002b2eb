# What a host needs when it, or the recovery host, has a new address.

# Another host may have moved to this address, or have been added at it.
require_free_address() {
  local owner
  if ! has_moved "${HOST}"; then return 0; fi
  owner=$(jq -r --arg host "${HOST}" --arg address "${ADDRESS}" \
    'first(.[] | select(.id != $host and IN(.peer_addresses[]?; $address)).id)' <<<"${HOST_ENTRIES}")
  if [[ -n "${owner}" && "${FORMER_ADDRESS_OF["${owner}"]:-}" != "${FORMER_ADDRESS_OF["${HOST}"]}" ]]; then
    die 78 "${ADDRESS} is the address of ${owner}" "give ${HOST} an address of its own"
  fi
}

# Every other check looks for a server at its new address, and would miss its old machine in the old cluster.
require_silent_former_addresses() {
  local host former url listening
  local -A host_at=()
  for host in "${!FORMER_ADDRESS_OF[@]}"; do
    former="${FORMER_ADDRESS_OF["${host}"]}"
    if ! is_one_of "${host}" "${SERVERS[@]}" || has_address "${former}"; then continue; fi
    url=$(get_url_at "${PEER_URL_OF["${host}"]}" "${former}")
    host_at["${url}"]="${host}"
  done
  if ((${#host_at[@]} == 0)); then return 0; fi
  listening=$(get_listening 1.3 "${!host_at[@]}") # allows for one lost packet
  if [[ -n "${listening}" ]]; then
    host="${host_at["${listening%%$'\n'*}"]}" former="${FORMER_ADDRESS_OF["${host}"]}"
    die 78 "etcd is listening at ${former}, the former address of ${host}, which risks split brain" \
      "power that machine off, then run this script again. Only if it is not part of this cluster: ip route add unreachable ${former}"
  fi
}

# Succeeds if a certificate is valid for a host name or an IP address.
covers_address() {
  local certificate="$1" address="$2"
  local verdict check='-checkhost'
  if [[ "${address}" =~ ^[0-9.]+$|: ]]; then check='-checkip'; fi
  # Before OpenSSL 3.2, the exit status does not show a mismatch.
  verdict=$(openssl x509 -noout "${check}" "${address}" -in "${certificate}" 2>&1) || true
  [[ "${verdict}" == *'does match'* ]]
}

is_certificate_outdated() { is_relocating && ! covers_address certificates/etcd-server.crt "${ADDRESS}"; }

# Only the operator's own PKI can sign the API's certificate. Which of the files that is does not matter.
require_relocated_api_certificate() {
  local paths="$1"
  local path file outdated=''
  while IFS= read -r path; do
    if [[ "${path}" != /* ]]; then continue; fi
    file=$(locate_file "${path}")
    if covers_address "${file}" "${ADDRESS}"; then return 0; fi
    if covers_address "${file}" "${FORMER_ADDRESS_OF["${HOST}"]}"; then outdated="${path}"; fi
  done <<<"${paths}"
  if [[ -n "${outdated}" ]]; then
    die 78 "the API certificate ${outdated} does not cover ${ADDRESS}" \
      "install one that does as ${outdated}, then run this script again"
  fi
}

# Other servers get a new certificate when they rejoin.
# Change: write certificates/etcd-server.crt... (signed for the new address; the original is kept)
reissue_server_certificate() { reissue_certificate certificates/etcd-server; }

# Signs the key in PATH.key again, for the names in PATH.crt and this host's new address. The CA's key passes from etcd
# to openssl through a pipe.
reissue_certificate() {
  local path="$1"
  local names serial
  names=$(openssl x509 -noout -ext subjectAltName -in "${path}.crt" | sed -n '2{s/IP Address/IP/g; s/ //g; p}')
  printf '%s\n' 'keyUsage=critical,digitalSignature,keyEncipherment' 'extendedKeyUsage=serverAuth,clientAuth' \
    "subjectAltName=${names},IP:${ADDRESS}" >"${SCRATCH}/extensions"
  if ! openssl x509 -x509toreq -in "${path}.crt" -signkey "${path}.key" \
    -out "${SCRATCH}/request" &>"${SCRATCH}/error"; then
    die 75 "could not make a signing request from ${path}.crt and its key: $(<"${SCRATCH}/error")" \
      'restore both files from a backup, then run this script again'
  fi
  serial=$(openssl rand -hex 15)
  if ! get_stored_value /root_ca | jq -r '.key_pem | @base64d' \
    | openssl x509 -req -in "${SCRATCH}/request" -extfile "${SCRATCH}/extensions" -sha256 -days 7300 \
      -set_serial "0x${serial}" -CA certificates/ca.crt -CAkey /dev/stdin \
      -out "${SCRATCH}/certificate" 2>"${SCRATCH}/error"; then
    die 75 "could not sign ${path}.crt with the CA in etcd: $(<"${SCRATCH}/error")" 'run this script again'
  fi
  rewrite_file "${path}.crt" <"${SCRATCH}/certificate"
}

# Patroni cannot find etcd if the recovery host has moved, nor its own node if this host has.
must_repoint_instances() { has_moved "${RECOVERY_HOST}" || has_moved "${HOST}"; }

# The Control Plane corrects an instance's files only in an update, which needs a primary, which needs etcd. Patroni
# reads the etcd members only when it starts.
repoint_instances() {
  local files file
  files=$(list_patroni_configs)
  while IFS= read -r file; do
    if [[ -f "${file}" ]]; then repoint_instance "${file%/configs/*}" </dev/null; fi
  done <<<"${files}"
}

repoint_instance() {
  local directory="$1"
  local file="${directory}/configs/patroni.yaml" marker="plan-recovery/repointing.${directory##*/}" corrected
  corrected=$(replace_former_addresses . <"${file}")
  if [[ "${corrected}" != "$(<"${file}")" ]]; then
    run touch -- "${marker}"
    corrected=$(admit_moved_hosts <<<"${corrected}")
    # Change: write <instance directory>/configs/patroni.yaml... (with the new addresses; the original is kept)
    rewrite_file "${file}" <<<"${corrected}"
  fi
  if [[ ! -e "${marker}" ]]; then return 0; fi
  renew_instance_certificate "${directory}"
  restart_running_instance "${directory##*/}"
  run rm -- "${marker}"
}

# Prints a client host's configuration with the servers' new addresses, or nothing if it has them.
get_corrected_client_config() {
  if ! has_moves || [[ ! -s generated.config.json ]]; then return 0; fi
  jq -r '.etcd_client.endpoints[]?' generated.config.json | replace_former_addresses . \
    | jq -Rnc --slurpfile config generated.config.json --arg recovery "${RECOVERY_ETCD}" '
      ([inputs] | . + ([$recovery] - .)) as $endpoints
      | $config[0] | select(.etcd_client.endpoints != $endpoints) | .etcd_client.endpoints = $endpoints'
}

is_client_config_outdated() {
  local corrected
  corrected=$(get_corrected_client_config)
  [[ -n "${corrected}" ]]
}

repoint_client() {
  local corrected
  corrected=$(get_corrected_client_config)
  # Change: write generated.config.json... (with the servers' new addresses; the original is kept)
  rewrite_file generated.config.json <<<"${corrected}"
}

# Prints the bundle's inventory with the new addresses, or nothing if no host has moved or the script was copied alone.
get_corrected_inventory() {
  local file
  if ! has_moves; then return 0; fi
  for file in "${SELF%/*}"/{,../}inventory.json; do
    if [[ -f "${file}" ]]; then
      replace_former_addresses . <"${file}"
      return
    fi
  done
}

is_corrected_inventory_pending() {
  local corrected
  corrected=$(get_corrected_inventory)
  [[ -n "${corrected}" ]] && ! cmp -s -- - plan-recovery/inventory.json <<<"${corrected}"
}

write_corrected_inventory() {
  local corrected
  corrected=$(get_corrected_inventory)
  run write_file plan-recovery/inventory.json <<<"${corrected}"
}

report_moves() {
  local moves corrected task='correct these addresses in your inventory, compile it'
  if ! has_moves; then return 0; fi
  moves=$(list_moves | awk '{ print $1 " to " $3 }' | paste -sd ,)
  corrected=$(get_corrected_inventory)
  if [[ -n "${corrected}" ]]; then task="compile ${DATA_DIR}/plan-recovery/inventory.json"; fi
  warn "hosts have moved: ${moves//,/, }. Triage and monitoring still use their former addresses. Once the recovery is \
finished, ${task}, and set up every server with the new bundle"
}
