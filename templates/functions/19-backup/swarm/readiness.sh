# Prepares a Swarm for a quick recovery while the image registry is unreachable. Backups contain no container images, so
# these functions tell the operator which images to save.

# Records and prints the images that a new machine needs. Does nothing on a worker, which cannot list the services.
report_images_for_new_machine() {
  local container own images manifests
  if ! is_true .Swarm.ControlAvailable <<<"${DOCKER_INFO}"; then return 0; fi
  container=$(get_latest_container)
  manifests=$(list_version_manifests "${container}")
  own=$(get_service_image "${SERVICE}")
  images=$(echo "${own}" && list_database_images && list_validation_images "${container}" "${manifests}")
  images=$(sort -u <<<"${images}")
  run write_file plan-recovery/images <<<"${images}"
  info "Without a registry, a new machine needs these images (see no-registry.md): ${images//$'\n'/ }"
  if [[ "${manifests}" == "${DATA_DIR}/manifests/"* ]]; then
    info "Without internet access, a new machine also needs a copy of ${DATA_DIR}/manifests"
  elif [[ -n "${manifests}" ]]; then
    info "A new machine also needs a copy of ${manifests}, at the same path"
  fi
  if [[ "${own}" == *@* ]] && ! has_version_tag "${own}"; then
    warn "the image ${own} has no version tag, only a digest, and docker load may lose the digest: give the image a version tag in the stack file"
  fi
}

# Prints the images of the temporary containers with which the Control Plane tests a port or a volume. They may differ
# from the databases' own images. The Control Plane takes them from its version manifest, a list of Postgres images.
list_validation_images() {
  local container="$1" manifests="$2"
  local databases versions spock_versions repository images
  local -a files
  databases=$(api_request 15 -f "${API_URL}/v1/databases")
  versions=$(jq -nc '[input.databases[]?.instances[]?.postgres.version]' <<<"${databases}")
  spock_versions=$(jq -nc '["5", (input.databases[]?.instances[]?.spock.version | strings | split(".")[0])]' <<<"${databases}")
  if [[ -n "${manifests}" ]]; then
    mapfile -t files <<<"${manifests}"
    images=$(jq -r --argjson versions "${versions}" --argjson spock "${spock_versions}" '.images.postgres[]?
      | select(.default or IN(.postgres_version; $versions[]) and IN(.spock_version // "5"; $spock[])).image' \
      "${files[@]}")
  elif ! images=$(list_built_in_postgres_images "${container}" "${versions}" "${spock_versions}"); then
    warn "the list of images may be incomplete: could not find the image of the Control Plane's default Postgres version, which the Control Plane runs to check a port. Add that image to the images that you save: see no-registry.md"
    return 0
  fi
  repository=$(get_orchestrator_setting "${container}" image_repository_host)
  jq -Rr --arg repository "${repository:-ghcr.io/pgedge}" \
    'select(. != "") | if test("^([^/]*[.:][^/]*|localhost)/") then . else "\($repository)/\(.)" end' <<<"${images}"
}

# Prints the Postgres images that the Control Plane uses until it has downloaded a list of images. Their tags are built
# into its binary, and the API does not show them, so this searches the binary. Fails if it finds no tag for the default
# Postgres version.
list_built_in_postgres_images() {
  local container="$1" versions="$2" spock_versions="$3"
  local default pattern program tags
  default=$(api_request 15 -f "${API_URL}/v1/hosts" | jq -ner --arg host "${HOST}" \
    'input | (.hosts? // .)[] | select(.id == $host).default_pgedge_version.postgres_version | strings') || return
  pattern=$(jq -r --arg default "${default}" '[$default, (.[] | strings)] | join("|") | gsub("[.]"; "[.]")' <<<"${versions}") || return
  pattern="(${pattern})-spock[${spock_versions//[^0-9]/}][.][0-9.]+(-(beta|rc)[0-9]+)?"
  program=$(jq -er 'select(.Path) | "\(.Id):\(.Path)"' <<<"${container}") || return
  # Search the binary for image tags, which end in a number. Since Control Plane 0.10, a quote follows that number. In
  # earlier binaries, unrelated digits can follow it directly, so without a quote only its first digit is taken.
  tags=$(with_timeout "${DEADLINE_TRANSFER}" 'docker' cp --follow-link "${program}" - \
    | LC_ALL=C grep -aoE "${pattern}-standard-([0-9]+\"|[0-9])" | tr -d '"' | sed 's/^/pgedge-postgres:/') || return
  [[ "${tags}" == *":${default}-"* ]] && printf '%s\n' "${tags}"
}

# Succeeds if the Swarm takes Raft snapshots so rarely that a recovery would be slower. Rare snapshots leave a long Raft
# log. With a long log, a manager takes longer to become the leader after --force-new-cluster.
has_long_swarm_snapshot_interval() { is_true '.Swarm.Cluster.Spec.Raft.SnapshotInterval > 5' <<<"${DOCKER_INFO}"; }

suggest_swarm_snapshot_interval() {
  if ! has_long_swarm_snapshot_interval; then return 0; fi
  info 'With its current snapshot interval, recovering this Swarm from a loss of quorum would keep its databases down 10 to 20 s longer than necessary. To prevent that, run: bash set-up.sh --apply --quick-revival'
}

shorten_swarm_snapshot_interval() {
  load_docker_info
  if ! is_true .Swarm.ControlAvailable <<<"${DOCKER_INFO}"; then
    warn "--quick-revival has no effect on ${HOST}, which is not a Swarm manager. Use that option on a server that is a manager"
    return
  fi
  # Change: docker swarm update --snapshot-interval 5 (restarts nothing)
  if has_long_swarm_snapshot_interval; then run docker_retry swarm update --snapshot-interval 5; fi
}
