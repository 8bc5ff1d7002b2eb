# shellcheck shell=bash
# shellcheck disable=SC2016,SC2119,SC2154,SC2312  # jq variables; isolate.sh sets WORK

setup_suite() {
  # shellcheck source=test/backups/host.bash
  source test/backups/host.bash
  mount -t tmpfs -o size=4g work "${WORK}"
  mount -t tmpfs shm /dev/shm
  bash test/scripts/quick-jq.sh "${WORK}/lib" "${WORK}/jq"
  local key
  for key in key second-key wrong-key; do age-keygen -o "${WORK}/${key}" 2>/dev/null; done
  RECIPIENTS=$(cat "${WORK}/key" "${WORK}/second-key" | age-keygen -y)
  export RECIPIENTS

  compile_bundle local '.before = {keep: 2, files: ["\($work)/site/app.env"]} | .swarm.stackFile = "\($work)/site/stack.yaml"'
  local encrypted='.before = {rsync: "backup@backup.example.com:\($work)/remote/acme", recipients: (env.RECIPIENTS / "\n")}'
  local stacked="${encrypted}"' | .swarm.stackFile = "\($work)/site/stack.yaml"'
  compile_bundle encrypted "${encrypted}"
  compile_bundle stacked "${stacked}"
  compile_bundle mounted "${stacked}"' | .before.rsync = "\($work)/share/acme"'
  compile_bundle proxied '.cluster = "other"
    | .before = {rsync: "backup.example.com:\($work)/remote/acme/", rclone: "store:acme", proxy: "http://127.0.0.1:3128"}
    | .before.allowUnencrypted = true'
  compile_bundle systemd 'del(.swarm) | .orchestrator = "systemd" | .systemd.configFile = "\($work)/site/config.json"'
  create_host
  stop_control_plane
  mv "${DATA}" "${WORK}/pristine"
}
