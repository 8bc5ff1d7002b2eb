# shellcheck shell=bash
# What all worlds of a test run share, in WORLD_SUITE: the machines' commands, a CA, and recorded API responses.

create_suite() {
  local repository="$1" static_bash="$1/.cache/jq-1.7/usr/bin/bash-static"
  mkdir -p "${WORLD_SUITE}"/{bin,ca,holders,machine,played,tools}
  cp -r -- "${repository}/test/scripts/world" "${WORLD_SUITE}/"
  # Every faked call parses these files. Line numbers stay as they are.
  find "${WORLD_SUITE}/world" \( -name '*.bash' -o -name fake \) -exec sed -i -E '2,$ s/^ *(#.*)?//' '{}' +
  install_commands
  bash "${repository}/test/scripts/quick-jq.sh" "${WORLD_SUITE}/jq" "${WORLD_SUITE}/tools/jq"
  if [[ -e "${static_bash}" ]]; then cp -- "${static_bash}" "${WORLD_SUITE}/tools/bash"; fi
  create_authorities
  extract_answers "${repository}/test/fixtures/recordings"
}

# bin/ becomes /usr/bin of every machine, so a script that runs any other command fails. The fakes use tools/.
install_commands() {
  local command paths
  local -a simulated=(curl docker dpkg-query etcd etcdctl etcdutl hostname ip pg_waldump psql rclone rsync ss systemctl)
  local -a wrapped=(chcon chmod chown cp date df find flock getent install ln mkdir mv openssl rm rmdir sha256sum sleep tee
    timeout touch)
  local -a real=(age awk base64 basename bash cat cmp comm cut diff dirname du env findmnt grep gzip head
    ionice jq mkfifo mktemp mountpoint od paste readlink realpath renice sed setpriv sort stat sync tail tar tr true uniq wc xargs)
  paths=$(PATH="${PATH}:/usr/sbin" type -P "${real[@]}" "${wrapped[@]}" chroot dd mount sha1sum unshare)
  xargs -d '\n' cp -L -t "${WORLD_SUITE}/tools" <<<"${paths}"
  ln -s -t "${WORLD_SUITE}/bin" "${real[@]/#/${WORLD_SUITE}/tools/}"
  for command in "${simulated[@]}" "${wrapped[@]}"; do ln -s "${WORLD_SUITE}/world/fake" "${WORLD_SUITE}/bin/${command}"; done
  ln -s bash "${WORLD_SUITE}/bin/sh"
  cp -- "${WORLD_SUITE}/tools/sleep" "${WORLD_SUITE}/holders/etcd"
  # Stands in for Docker's socket. Nothing listens on it.
  (cd "${WORLD_SUITE}" && node -e 'net.createServer().listen("new.sock", () => {
    fs.renameSync("new.sock", "docker.sock"); process.exit(); })')
}

# The cluster's CA, and a stranger's.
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
  # A test that runs in parallel may have been faster.
  mv -T -- "${draft}" "${ca}/${folder}" 2>/dev/null || true
}

extract_answers() {
  local recordings="$1" generation answers name body
  local -A release=([0.6]=0.6.2 [0.7]=0.8.1)
  for generation in "${!release[@]}"; do
    mkdir -p "${WORLD_SUITE}/answers/${generation}"
    answers=$(jq -rn --slurpfile story "${recordings}/${release["${generation}"]}.json" \
      --slurpfile more "${recordings}/0.9.0-databases.json" -f "${WORLD_SUITE}/world/answers.jq")
    while read -r name body; do
      printf '%s\n' "${body}" >"${WORLD_SUITE}/answers/${generation}/${name}.json"
    done <<<"${answers}"
  done
}
