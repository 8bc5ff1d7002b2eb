#!/usr/bin/env bats
# Renews the API's certificates with the commands of maintenance.md, against an API that speaks real TLS.
load case
load ../tools/manual

tls="${WORK}/site/tls"

# Replaces the API with one that, like the Control Plane, reads its certificate only when it starts.
start_https_api() {
  stop_api
  python3 -c 'import http.server as web, ssl, sys
class Api(web.SimpleHTTPRequestHandler):
    def translate_path(self, path): return sys.argv[1] + path.split("?")[0][4:].replace("/", ".")
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_verify_locations(sys.argv[2] + "/ca.crt")
context.verify_mode = ssl.CERT_REQUIRED
context.load_cert_chain(sys.argv[2] + "/server.crt", sys.argv[2] + "/server.key")
server = web.HTTPServer(("192.168.104.1", 3000), Api)
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()' "${WORK}/api/v1/" "${tls}" >/dev/null 2>&1 3>&- &
  # shellcheck disable=SC2034 # for stop_api
  API_PID="$!"
  wait_for_url --cacert "${tls}/ca.crt" --cert "${tls}/client.crt" --key "${tls}/client.key" https://192.168.104.1:3000/v1/hosts
}

issue_api_certificates() {
  local days="$1"
  issue_certificate "${tls}/server" host-1 "${days}"
  issue_certificate "${tls}/client" client "${days}"
}

# Runs a step of the recipe in the bundle. Docker only records its arguments.
follow() {
  local commands
  commands=$(get_commands maintenance 'Certificates that expire' "$1")
  run bash -ec "cd '${WORK}/https'; docker() { echo \"\$*\"; }; ${commands}" </dev/null
}

@test "renewed API certificates end the warning once the API has restarted, and reach the next backup" {
  # shellcheck disable=SC2016 # for jq
  compile_bundle https '"\($work)/site/tls" as $tls
    | .api = {scheme: "https", caCert: "\($tls)/ca.crt", clientCert: "\($tls)/client.crt", clientKey: "\($tls)/client.key"}'
  install -D "${WORK}/ca.crt" "${tls}/ca.crt"
  edit_json "${WORK}/swarm/container.json" '.[0].Mounts += [{Source: "\($work)/site/tls", Destination: "/tls"}]
    | .[0].Config.Env = ["PGEDGE_HTTP__SERVER_CERT=/tls/server.crt", "PGEDGE_HTTP__SERVER_KEY=/tls/server.key"]'
  issue_api_certificates 20
  start_https_api

  issue_api_certificates 90
  follow 3
  assert_output --regexp 'api_certificate_days=(19|20)\b'

  follow 2
  assert_output "service update --detach --force $(jq -r '.[0].Spec.Name' "${WORK}/swarm/services.json")"
  start_https_api
  follow 3
  assert_output --regexp 'api_certificate_days=(89|90)\b'
  assert_output --partial 'an API certificate expires in'

  follow 4
  assert_success
  for name in {server,client}.{crt,key}; do
    tar -xOf "$(newest)" "files${tls}/${name}" | cmp - "${tls}/${name}"
  done
}
