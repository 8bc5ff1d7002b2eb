#!/usr/bin/env bats
# The rehearsal's verdict agrees with a real restore, on a new machine that has only the off-host copy and the key.
# Each case prints its row of the table as a TAP comment.
load case

site="${WORK}/site"
stack="${site}/stack.yaml"

add_to_service() { printf '    %s\n' "$@" >>"${stack}"; }

add_to_stack() { printf '%s\n' "$@" >>"${stack}"; }

set_image() { sed -i "s/control-plane:v0.10.0/$1/" "${stack}"; }

# Mounts a directory, in the stack file and in the running container.
mount_directory() {
  mkdir -p "$1"
  add_to_service "volumes: ['$1:/mnt']"
  edit_json "${WORK}/swarm/container.json" ".[0].Mounts += [{Source: \"$1\", Destination: \"/mnt\"}]"
}

serve_api_certificate() {
  local days="$1"
  mount_directory "${site}/tls"
  openssl req -new -key "${WORK}/certificates/etcd-user.key" -subj /CN=api \
    | openssl x509 -req -key "${WORK}/certificates/etcd-user.key" -days "${days}" -out "${site}/tls/api.crt" 2>/dev/null
  add_to_service 'environment: [PGEDGE_HTTP__SERVER_CERT=/mnt/api.crt]'
  edit_json "${WORK}/swarm/container.json" '.[0].Config.Env = ["PGEDGE_HTTP__SERVER_CERT=/mnt/api.crt"]'
}

publish_image() {
  set_image "$1"
  echo "$1" >"${WORK}/swarm/registry"
  wrap curl '[[ "$*" == *http://docker/distribution/* ]] || real "$@"'
}

# Only the backup server, the registry, the tools and the images that the rehearsal asks for outlive the hosts.
replace_machine() {
  stop_control_plane
  rm -rf "${DATA:?}" "${site:?}" "${WORK:?}/share"
  echo inactive >"${WORK}/swarm/role"
}

restore_off_host_copy() {
  local copy=("${WORK}"/remote/acme/*.age)
  bash "${WORK}/${BUNDLE}/host-1/1-prepare.sh" --apply --fenced host-2,host-3 --from "${copy[-1]}" \
    --identity "${WORK}/${key}" </dev/null || return
  bash "${WORK}/${BUNDLE}/host-1/2-restore.sh" --apply </dev/null
}

describe_status() { if ((status == 0)); then echo passes; else echo fails; fi; }

assert_agreement() {
  local name="$1" before_backup="$2" after_backup="$3" expected="$4" reason="$5" key='key' rehearsal error
  BUNDLE=stacked
  printf '%s\n' 'services:' '  host-1:' '    image: control-plane:v0.10.0' >"${stack}"
  eval "${before_backup}"
  run bash "${WORK}/${BUNDLE}/before/backup.sh" --apply
  eval "${after_backup}"
  run bash "${WORK}/${BUNDLE}/before/rehearse.sh" --apply --identity "${WORK}/${key}"
  assert_output --partial -- "${reason}"
  rehearsal=$(describe_status)
  replace_machine
  run restore_off_host_copy
  error=$(sed -n "s,${WORK},,g; s/^[0-9:]*  ERROR//p" <<<"${output}")
  echo "# | ${name} | ${rehearsal} | $(describe_status)${error} |" >&3
  assert_equal "rehearsal ${rehearsal}, restore $(describe_status)" "rehearsal ${expected}, restore ${expected}"
  if [[ "${expected}" == 'passes' ]]; then
    start_control_plane
    assert_equal "$(ctl get --print-value-only /databases/db1)" 'known value'
  else
    refute_output --partial 'quorum is not lost' # a failure of the test's own making
  fi
}

while IFS='|' read -r name before_backup after_backup expected reason; do
  # CI runs one case that passes, and three that fail: on the stack file, on the image and on the copy.
  tags='exhaustive'
  if [[ "${name}" =~ ^an\ (env_file|image|off-host) ]]; then tags='slow'; fi
  bats_test_function --tags "${tags}" --description "${name}" -- \
    assert_agreement "${name}" "${before_backup}" "${after_backup}" "${expected}" "${reason}"
done <<'CASES'
an env_file and a secret's file that before.files omits|add_to_service 'env_file: app.env' 'secrets: [key]'; add_to_stack 'secrets:' '  key: {file: ./key}'; echo 1 >"${site}/key"||passes|could be recovered today
a mounted directory, with a valid API certificate|serve_api_certificate 30||passes|could be recovered today
a mounted directory that holds nothing of ours|mount_directory "${site}/logs"||passes|could be recovered today
a newer image that only the registry has|publish_image control-plane:v0.11.0||fails|upgrades the data irreversibly
a tag that follows the releases|publish_image control-plane:latest||fails|has the latest Control Plane
an env_file that was deleted|add_to_service 'env_file: gone.env'||fails|gone.env
an external secret|add_to_service 'secrets: [key]'; add_to_stack 'secrets:' '  key: {external: true}'||fails|secret key
an external network|add_to_service 'networks: [lan]'; add_to_stack 'networks:' '  lan: {external: true}'||fails|network lan
a variable from the operator's shell|set_image 'control-plane:${VERSION:?}'||fails|environment variables
a variable whose default is an older release|set_image 'control-plane:${VERSION:-v0.9.0}'||fails|has the newer v0.10.0
an image that exists nowhere|set_image control-plane:v0.10.9||fails|no registry serves it
a stack file without this host|sed -i s/host-1/host-7/ "${stack}"||fails|has no service host-1
a stack file that is not valid YAML|add_to_service 'command: [run'||fails|Docker rejects the stack file
a stack file with another API port|add_to_service 'environment: {PGEDGE_HTTP__PORT: 3001}'||fails|port 3001, not 3000
a mount whose source is gone|add_to_service 'volumes: [./gone:/mnt]'||fails|/site/gone
a Swarm worker without the stack file|rm "${stack}"; echo worker >"${WORK}/swarm/role"||fails|has no stack file
an expired API certificate|serve_api_certificate -1||fails|api.crt has expired
an etcd key that does not match its certificate|cp "${DATA}"/certificates/etcd-{user,server}.key|cp "${WORK}/certificates/etcd-server.key" "${DATA}/certificates/"|fails|does not match
etcd tools of release 3.7||wrap etcdutl 'echo "etcdutl version: 3.7.0"'|fails|etcdutl 3.6 is required
a backup share that is not mounted|BUNDLE=mounted; mkdir "${WORK}/share"||fails|this host's own disk
a backup server that refuses the login|wrap ssh 'exit 255'||fails|could not read the copy
an off-host copy that was cut short||truncate -s -100 "${WORK}"/remote/acme/*|fails|differs from its copy
a private key that was lost||key=wrong-key|fails|does not decrypt
CASES
