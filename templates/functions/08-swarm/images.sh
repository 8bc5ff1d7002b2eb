# The hosts may have no registry, or Docker may have been told never to pull. See no-registry.md.

has_image() {
  local image="$1"
  is_successful docker_once image inspect "${image}"
}

# Succeeds if the running Docker starts a task without asking the registry.
has_offline_starts() {
  local pid
  [[ -r /run/docker.pid ]] && pid=$(</run/docker.pid) \
    && grep -qzx 'DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=1' "/proc/${pid}/environ"
} 2>/dev/null

list_database_images() {
  docker_retry service ls --filter label=pgedge.database.id --format '{{.Image}}' | sort -u
}

# A new client host cannot read the services, so this is said on the recovery host.
report_needed_images() {
  local images
  images=$({ get_service_image "${SERVICE}" && list_database_images; } | sed 's/@.*//' | paste -sd ' ')
  remind "first pull or load these images on a new machine: ${images}. Offline, it needs more: see no-registry.md"
}

# Only a manager can read the services, so a new machine cannot do this before it has joined the Swarm.
fetch_images() {
  local image images
  wait_to_become_manager
  image=$(get_service_image "${SERVICE}")
  # When: the image is not on this machine
  if ! has_image "${image}"; then fetch_own_image "${image}"; fi
  images=$(list_database_images)
  for image in ${images}; do
    if ! is_in_registry "${image}" 5; then
      warn "no registry serves ${image} here, and the Control Plane needs one to add an instance. See no-registry.md"
    elif has_offline_starts && ! has_image "${image}"; then
      warn "Swarm pulls nothing on this machine. Before it gets its instances, run: docker pull ${image}"
    fi
  done
}

fetch_own_image() {
  local image="$1"
  if is_in_registry "${image}"; then
    # Change: docker pull <image>
    run with_timeout "${DEADLINE_TRANSFER}" 'docker' pull "${image}"
  elif has_image "${image%@*}"; then
    # Rarely: no registry serves the digest
    drop_digest "${SERVICE}" "${image}"
  else
    die 75 "the image ${image} is not on this machine, and no registry serves it without a login" \
      "run docker load -i FILE, or docker login and docker pull ${image}; then run this script again"
  fi
}
