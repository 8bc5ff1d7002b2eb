# What a Swarm needs for a quick recovery without a registry, and what no backup can hold.

# Records and names the images that a new machine needs. Only a manager knows those of the databases.
report_images_to_keep() {
  local images manifests
  if ! is_true .Swarm.ControlAvailable <<<"${DOCKER_INFO}"; then return 0; fi
  manifests=$(list_version_manifests)
  images=$(get_service_image "${SERVICE}" && list_database_images && list_validation_images "${manifests}")
  images=$(sort -u <<<"${images}")
  run write_file plan-recovery/images <<<"${images}"
  info "Without a registry, a new machine needs these images (see no-registry.md): ${images//$'\n'/ }"
  if [[ -n "${manifests}" ]]; then info "Offline, it also needs a copy of ${DATA_DIR}/manifests"; fi
}

# To check a port or a volume, the Control Plane runs the manifest's image, which need not be that of the database.
list_validation_images() {
  local manifests="$1"
  local versions repository
  local -a files
  if [[ -z "${manifests}" ]]; then return 0; fi
  mapfile -t files <<<"${manifests}"
  versions=$(api_request 15 -f "${API_URL}/v1/databases" | jq -nc '[input.databases[]?.instances[]?.postgres.version]') || return
  repository=$(get_recorded '.environment[] | capture("^PGEDGE_DOCKER_SWARM__IMAGE_REPOSITORY_HOST=(?<name>.+)").name') || return
  jq -r --argjson versions "${versions}" --arg repository "${repository:-ghcr.io/pgedge}" '.images.postgres[]?
    | select(.default or IN(.postgres_version; $versions[])).image
    | if test("^([^/]*[.:][^/]*|localhost)/") then . else "\($repository)/\(.)" end' "${files[@]}"
}

# A revived manager elects itself at once only if its Raft log since the last snapshot is short.
has_slow_revival() { is_true '.Swarm.Cluster.Spec.Raft.SnapshotInterval > 5' <<<"${DOCKER_INFO}"; }

offer_quick_revival() {
  if ! has_slow_revival; then return 0; fi
  info 'Reviving this Swarm would keep its databases down 10 to 20 s longer than necessary. To prevent that, run: bash set-up.sh --apply --quick-revival'
}

shorten_revival() {
  load_docker_info
  # Change: docker swarm update --snapshot-interval 5 (restarts nothing)
  if has_slow_revival; then run docker_retry swarm update --snapshot-interval 5; fi
}
