# shellcheck shell=bash
# A host-1 on which scripts meet a real etcd, a fake Docker and a static API. Source it below isolate.sh, with DATA set.
# shellcheck source=test/host/etcd.bash
source "${BASH_SOURCE[0]%/*}/etcd.bash"
FAKE_DOCKER=$(realpath -- "${BASH_SOURCE[0]%/*}/docker")

# Compiles the three-server example, changed by a jq filter, to WORK/NAME.
compile_bundle() {
  local name="$1" filter="$2"
  jq --arg work "${WORK}" --arg data "${DATA}" '.recovery.tools.directory = "\($work)/tools"
    | .swarm.dockerSocket = "\($work)/docker.sock" | .hosts[].dataDirectory = $data | '"${filter}" \
    generated/three-servers-two-lost/inventory.json >"${WORK}/${name}.json"
  test/tools/node compiler/cli.ts compile "${WORK}/${name}.json" --out "${WORK}/${name}" --no-lint >/dev/null
}

# Puts etcd and the fake Docker into WORK/tools, and makes this host the manager of a healthy Swarm.
create_fakes() {
  mkdir -p "${WORK}"/{tools,swarm/certificates,api/v1}
  ln -s "${ETCD_TOOLS}"/etcd* "${WORK}/tools/"
  install "${FAKE_DOCKER}" "${WORK}/tools/" # a chroot or another user may not see the repository
  echo manager >"${WORK}/swarm/role"
  echo '{}' | tee "${WORK}/swarm/info.json" >"${WORK}/swarm/docker-state.json"
  echo '-----BEGIN EC PRIVATE KEY-----' >"${WORK}/swarm/certificates/swarm-node.key"
  echo '{"hosts": [{"id": "host-1"}, {"id": "host-2"}, {"id": "host-3"}]}' >"${WORK}/api/v1/hosts"
  echo '{"databases": [{"id": "db1"}]}' >"${WORK}/api/v1/databases"
}

# Takes the names of services that have one replica each.
set_services() {
  jq -n --arg data "${DATA}" '$ARGS.positional | map({Spec: {Name: ., Mode: {Replicated: {Replicas: 1}},
    TaskTemplate: {ContainerSpec: {Mounts: [{Type: "bind", Source: $data, Target: $data}]}}}})' --args "$@" \
    >"${WORK}/swarm/services.json"
}

# Describes the Control Plane's container. Takes where DATA is mounted in it, and its environment.
set_container() {
  local destination="$1"
  jq -n --arg data "${DATA}" --arg destination "${destination}" '[{Mounts: [{Source: $data, Destination: $destination}],
    Config: {Image: "control-plane:v0.10.0", Env: $ARGS.positional}}]' --args "${@:2}" >"${WORK}/swarm/container.json"
}

wait_for_url() { retry curl -sf --noproxy '*' --max-time 5 "$@"; }

# Serves WORK/api, where /v1/databases/db1/tasks is the file v1/databases.db1.tasks.
start_api() {
  python3 -c 'import http.server as web, sys
class Api(web.SimpleHTTPRequestHandler):
    def translate_path(self, path): return sys.argv[1] + path.split("?")[0][4:].replace("/", ".")
web.HTTPServer(("192.168.104.1", 3000), Api).serve_forever()' "${WORK}/api/v1/" >/dev/null 2>&1 3>&- &
  API_PID="$!"
  wait_for_url http://192.168.104.1:3000/v1/hosts
}

stop_api() {
  kill -KILL "${API_PID}" || true
  wait "${API_PID}" || true
} 2>/dev/null
