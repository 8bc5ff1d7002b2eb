# shellcheck shell=bash
# Creates what all simulated clusters of a drill or a test run share, in WORLD_SUITE: the hosts' commands, a CA, and
# recorded API responses.

# Sets up WORLD_SUITE. The caller must already have copied this directory to WORLD_SUITE/world.
create_suite() {
  mkdir -p "${WORLD_SUITE}"/{bin,ca,holders,machine,played,tools}
  # Every call of a fake program parses these files, so blank their comments for speed. Line numbers do not change.
  find "${WORLD_SUITE}/world" \( -name '*.bash' -o -name fake \) -exec sed -i -E '2,$ s/^ *(#.*)?//' '{}' +
  install_commands
  create_socket "${WORLD_SUITE}" docker.sock
  create_authorities
  extract_answers
}

# Fills bin/, which becomes /usr/bin on every simulated host, so a script that runs any other command fails. The fake
# programs themselves use the real ones in tools/.
install_commands() {
  local command paths
  local -a simulated=(chattr curl docker dpkg-query etcd etcdctl etcdutl hostname ip pg_waldump power psql rclone rsync
    ss ssh systemctl)
  local -a wrapped=(chcon chmod chown cp date find flock getent install ln mkdir mv openssl rm rmdir sha256sum sleep stat
    tee timeout touch)
  local -a real=(awk base64 basename bash cat cmp comm cut df diff dirname du env findmnt grep gzip head
    ionice jq mkfifo mktemp mountpoint od paste readlink realpath renice sed setpriv sort sync tail tar tr true uname uniq wc xargs)
  if type -P age >/dev/null; then real+=(age); fi
  for command in "${real[@]}" "${wrapped[@]}"; do
    if ! type -P "${command}" >/dev/null; then echo "${command} is not installed" >&2 && return 1; fi
  done
  paths=$(PATH="${PATH}:/usr/sbin" type -P "${real[@]}" "${wrapped[@]}" chroot dd mount sha1sum unshare)
  xargs -d '\n' cp -L -t "${WORLD_SUITE}/tools" <<<"${paths}"
  ln -s -t "${WORLD_SUITE}/bin" "${real[@]/#/${WORLD_SUITE}/tools/}"
  for command in "${simulated[@]}" "${wrapped[@]}"; do ln -s "${WORLD_SUITE}/world/fake" "${WORLD_SUITE}/bin/${command}"; done
  ln -s bash "${WORLD_SUITE}/bin/sh"
  # A fake etcd process is this copy of sleep. It keeps that name, because uutils chooses its behaviour by name.
  cp -- "${WORLD_SUITE}/tools/sleep" "${WORLD_SUITE}/holders/sleep"
}

# Stands in for Docker's socket. Nothing listens on it.
create_socket() (
  local directory="$1" name="$2" attempt
  cd "${directory}" || return # the path of a socket has to be short
  openssl s_server -nocert -quiet -unix "${name}" &
  for ((attempt = 0; attempt < 600; attempt++)); do
    if [[ -S "${name}" ]]; then break; fi
    sleep 0.05
  done
  kill "$!"
  [[ -S "${name}" ]]
)

# Creates the cluster's CA, and an unrelated CA for certificates that must be rejected.
create_authorities() {
  local ca="${WORLD_SUITE}/ca" name
  for name in ca stranger; do
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 30 -subj "/CN=${name}" \
      -keyout "${ca}/${name}.key" -out "${ca}/${name}.crt" 2>/dev/null
  done
  openssl x509 -in "${ca}/ca.crt" -outform der | sha256sum | cut -c 1-64 >"${ca}/sum"
}

# issue_certificates FOLDER HOST ADDRESS...
issue_certificates() {
  local ca="${WORLD_SUITE}/ca" folder="$1" host="$2" names='IP:127.0.0.1,DNS:localhost' address kind draft
  for address in "${@:3}"; do
    if [[ "${address}" =~ ^[0-9.]+$|: ]]; then names+=",IP:${address}"; else names+=",DNS:${address}"; fi
  done
  draft=$(mktemp -d "${ca}/draft.XXXXXX")
  printf 'subjectAltName=%s\n' "${names}" >"${draft}/extensions"
  for kind in server user; do
    openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=${host}" -keyout "${draft}/etcd-${kind}.key" \
      | openssl x509 -req -CA "${ca}/ca.crt" -CAkey "${ca}/ca.key" -set_serial "1${RANDOM}" -days 30 \
        -extfile "${draft}/extensions" -out "${draft}/etcd-${kind}.crt"
  done 2>/dev/null
  # Ignore a failure, because a test that runs in parallel may have created the same certificates first.
  mv -T -- "${draft}" "${ca}/${folder}" 2>/dev/null || true
}

# Each line of answers-GENERATION.txt has a name, and a response of the real API.
extract_answers() {
  local generation name body
  for generation in 0.6 1.0; do
    mkdir -p "${WORLD_SUITE}/answers/${generation}"
    while read -r name body; do
      printf '%s\n' "${body}" >"${WORLD_SUITE}/answers/${generation}/${name}.json"
    done <"${WORLD_SUITE}/world/answers-${generation}.txt"
  done
}
