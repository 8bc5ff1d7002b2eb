# Makes sure that container images are available, even without a registry or with pulls disabled. See no-registry.md.

has_image() {
  local image="$1"
  is_successful '^1 .*(no such (image|object)|invalid reference)' retry_once docker_once image inspect "${image}"
}

# Prints the image of this host's latest Control Plane container, or nothing if there is no container. This also works
# on a Swarm worker.
probe_control_plane_image() {
  local id
  id=$(docker_once ps --all --latest --quiet --filter "label=com.docker.swarm.service.name=${SERVICE}") || return
  if [[ -n "${id}" ]]; then docker_once inspect --format '{{.Config.Image}}' "${id}"; fi
}

# Tags the Control Plane's image on this machine, so that its service can start without a registry. The service then
# needs a local image named NAME:TAG. But Swarm pulls images by digest, which leaves them untagged. If tagging fails,
# this only warns, because most hosts have a registry.
tag_control_plane_image() {
  local image
  if image=$(retry_once probe_control_plane_image); then
    tag_image "${image}"
  else
    warn "could not check that the image of ${SERVICE} has its tag. Without a registry, the service needs that tag to start: see no-registry.md"
  fi
}

# Tags the local image NAME:TAG@DIGEST as NAME:TAG. If NAME:TAG already points to another image, warns and leaves the
# tag alone: the operator may have pulled that image for an upgrade.
tag_image() {
  local image="$1" tag="${1%@*}"
  local pinned_id tagged_id
  if [[ "${image}" != *@* ]] || ! has_image_tag "${image}" || ! has_image "${image}"; then return 0; fi
  if ! has_image "${tag}"; then
    # When: the image here has a digest, but no tag
    # Change: docker tag <image> <its tag>
    if run docker_once tag "${image}" "${tag}"; then
      narrate "Tagged the image of ${SERVICE} as ${tag}, so that it also starts without a registry"
    else
      warn "could not tag the image of ${SERVICE}. Run: docker tag ${image} ${tag}"
    fi
    return
  fi
  pinned_id=$(retry_once docker_once image inspect --format '{{.Id}}' "${image}")
  tagged_id=$(retry_once docker_once image inspect --format '{{.Id}}' "${tag}")
  if [[ "${pinned_id}" != "${tagged_id}" ]]; then
    warn "${tag} on this machine is not the image that ${SERVICE} runs, so a deploy could change the version of the Control Plane. Unless you are upgrading, run: docker tag ${image} ${tag}"
  fi
}

# Prints a reference to a local copy of the given image, or nothing. Looks for the image's tag first. An untagged copy
# is found by its digest, which comes from the Control Plane's last container or from the backup.
find_local_image() {
  local image="$1"
  local own recorded candidate
  if has_image "${image}"; then echo "${image}" && return; fi
  own=$(retry_once probe_control_plane_image)
  recorded=$(get_backup_metadata .image)
  for candidate in ${own} ${recorded}; do
    if ! has_image_tag "${candidate}" || ! is_one_of "${candidate%@*}" "${image}" "${image}:latest"; then continue; fi
    if has_image "${candidate}"; then echo "${candidate}" && return; fi
  done
}

# Succeeds if the Docker daemon is configured to start Swarm tasks from local images, without contacting a registry.
has_docker_image_pulls_disabled() {
  local pid
  [[ -r /run/docker.pid ]] && pid=$(</run/docker.pid) \
    && grep -qzx 'DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=1' "/proc/${pid}/environ"
} 2>/dev/null

list_database_images() {
  docker_retry service ls --filter label=pgedge.database.id --format '{{.Image}}' | sort -u
}

# Lists the images that a new machine needs. This runs on the recovery host, because a new client host is a Swarm worker
# and cannot read the services.
report_needed_images() {
  local images
  images=$({ get_service_image "${SERVICE}" && list_database_images; } | sed -E 's/(:[^:/@]*[0-9][^:/@]*)@.*/\1/' | paste -sd ' ')
  remind "first pull or load these images on a new machine: ${images}. If it cannot reach a registry, also see no-registry.md"
}

# Fetches the Control Plane's image, and warns about unavailable database images. Only a manager can read the image
# names from the services, so a new machine has to join the Swarm first.
fetch_images() {
  local image images
  wait_to_become_manager
  image=$(get_service_image "${SERVICE}")
  # When: the image is not on this machine
  if ! has_image "${image}"; then fetch_control_plane_image "${image}"; fi
  tag_image "${image}"
  images=$(list_database_images)
  for image in ${images}; do
    if ! is_image_in_registry "${image}" 5; then
      warn "no registry serves ${image} here, and the Control Plane needs a registry to add an instance. Run serve-images.sh: see no-registry.md"
    elif has_docker_image_pulls_disabled && ! has_image "${image}"; then
      warn "Docker on this machine is configured not to pull images for Swarm services. Before database instances are added here, run: docker pull ${image}"
    fi
  done
}

# Pulls the Control Plane's image. If no registry has its digest, switches the service to a local image with the same
# tag, but only if that tag names a version.
fetch_control_plane_image() {
  local image="$1"
  local advice
  if is_image_in_registry "${image}"; then
    # Change: docker pull <image>
    run with_timeout "${DEADLINE_TRANSFER}" 'docker' pull "${image}"
  elif [[ "${image}" == *@* ]] && ! has_version_tag "${image}"; then
    advice=$(print_image_tagging_advice "${SERVICE}")
    die 75 "the image ${image} is not on this machine, no registry serves it without a login, and only its digest says which version it is" \
      "run docker login and docker pull ${image}. Without a registry, use docker load, ${advice}; then run this script again"
  elif has_image "${image%@*}"; then
    # Rarely: no registry serves the digest
    switch_service_to_image_tag "${SERVICE}" "${image}"
  else
    die 75 "the image ${image} is not on this machine, and no registry serves it without a login" \
      "run docker load -i FILE, or docker login and docker pull ${image}; then run this script again"
  fi
}
