# shellcheck shell=bash
# Writes and reads the files in a simulated host's data directory.

# Writes a fake etcd database: 2048 bytes of text. WRITES names the acknowledged writes that it contains.
make_db() {
  local file="$1" cluster="$2" revision="$3" writes="${4:-}" token text
  take token token
  [[ -d "${file%/*}" ]] || mkdir -p "${file%/*}"
  printf -v text '%s\n' 'fake etcd database' "cluster=${cluster}" "revision=${revision}" keys=57 version=3.6.0 \
    "writes=${writes}" "{\"join_token\":\"${token}\"}" end
  printf '%-2048s' "${text}" >"${file}"
}

# make_etcd_directory DIRECTORY CLUSTER REVISION [WRITES]
make_etcd_directory() {
  local directory="$1" cluster="$2"
  mkdir -p "${directory}"/member/{snap,wal}
  make_db "${directory}/member/snap/db" "${@:2}"
  print_log_header "${cluster}" >"${directory}/member/wal/0000000000000000-0000000000000000.wal"
}

# Prints the metadata record of etcd's write-ahead log. The start guard reads the cluster ID from it, as a varint.
print_log_header() {
  local bytes='\x08\x01\x10\x2a\x1a\x0d\x08\x07\x10' rest
  take_cluster_id "$1"
  for ((rest = CLUSTER_ID; rest >> 7 != 0; rest = (rest >> 7) & (2 ** 57 - 1))); do
    printf -v bytes '%s\\x%02x' "${bytes}" "$((rest & 127 | 128))"
  done
  printf -v bytes '%s\\x%02x' "${bytes}" "${rest}"
  printf '%b' "${bytes}"
}

# give_etcd HOST CLUSTER REVISION [WRITES]
give_etcd() {
  data_of "$1"
  make_etcd_directory "${DATA}/etcd" "${@:2}"
}

# Writes generated.config.json in the format of the simulated Control Plane release.
give_config() {
  local host="$1" mode="$2" password="$3" fields='' server endpoint endpoints=''
  data_of "${host}"
  if ! is generation 0.6; then fields+=",\"etcd_mode\":\"${mode}\",\"etcd_server\":{\"log_level\":\"fatal\"}"; fi
  if [[ "${mode}" == client ]]; then
    while read -r server; do
      take_url endpoint "${server}" client
      endpoints+=",\"${endpoint}\""
    done <"${STATE_DIR}/servers"
    fields+=",\"etcd_client\":{\"endpoints\":[${endpoints#,}]}"
  fi
  printf '{"etcd_username":"host-%s","etcd_password":"%s"%s}\n' "${host}" "${password}" "${fields}" \
    >"${DATA}/generated.config.json"
}

# take_json_string VARIABLE FILE KEY reads the first string value, or first list item, of that key.
take_json_string() {
  local json='' pattern="\"$3\":[[:space:][]*\"([^\"]*)\""
  if [[ -e "$2" ]]; then IFS= read -rd '' json <"$2" || true; fi
  if [[ "${json}" =~ ${pattern} ]]; then printf -v "$1" '%s' "${BASH_REMATCH[1]}"; else printf -v "$1" ''; fi
}

give_certificates() {
  local host="$1" issued
  data_of "${host}"
  take issued "host/${host}/certificates" "${host}"
  local -a files=("${WORLD_SUITE}"/ca/{ca.crt,"${issued}"/etcd-user.{crt,key}})
  if is "host/${host}/mode" server; then files+=("${WORLD_SUITE}/ca/${issued}"/etcd-server.{crt,key}); fi
  [[ -d "${DATA}/certificates" ]] || mkdir -p "${DATA}/certificates"
  cp -- "${files[@]}" "${DATA}/certificates/"
}

# Converts the first word of standard input from hexadecimal to bytes.
hex_bytes() {
  local hex index
  read -r hex _
  for ((index = 0; index < ${#hex}; index += 2)); do printf '%b' "\\x${hex:index:2}"; done
}

# A saved snapshot is a database followed by its SHA-256.
append_checksum() {
  local file="$1" sum
  sum=$(sha256sum <"${file}")
  hex_bytes <<<"${sum}" >>"${file}"
}

# saved_snapshot FILE REVISION writes a snapshot of the original cluster.
saved_snapshot() {
  make_db "$1" old "$2"
  append_checksum "$1"
}
