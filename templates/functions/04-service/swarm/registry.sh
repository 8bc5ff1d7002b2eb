# Succeeds if a registry serves an image. The request goes through the Docker daemon, which has the proxy and registry
# settings that a pull would use.
is_image_in_registry() {
  local image="$1" seconds="${2:-30}"
  http_request "${seconds}" -f -o /dev/null --unix-socket "${DOCKER_SOCKET}" \
    "http://docker/distribution/${image}/json" && return 0
  is_http_or_network_error || abort
  return 1
}

# Succeeds if an image's registry either serves the image or asks for a login. Asking for a login is good enough,
# because the Control Plane may have credentials for that registry.
is_registry_answering() {
  local image="$1"
  local http_status
  http_status=$(http_request 15 -o /dev/null -w '%{http_code}' --unix-socket "${DOCKER_SOCKET}" \
    "http://docker/distribution/${image}/json") || is_http_or_network_error || abort
  is_one_of "${http_status}" 200 401 403
}

get_service_image() {
  local service="$1"
  get_service_spec "${service}" .TaskTemplate.ContainerSpec.Image
}

# Succeeds if an image reference has a tag. A colon before the last slash belongs to the registry's port.
has_image_tag() {
  local name="${1%@*}"
  [[ "${name##*/}" == *:* ]]
}

# Succeeds if an image's tag names a version. A tag such as "latest" is unsafe without a digest. It could start a newer
# Control Plane, which would migrate the data irreversibly.
has_version_tag() {
  local name="${1%@*}"
  [[ "${name##*/}" == *:*[0-9]* ]]
}

# Makes a service refer to its image by tag alone, so that it can use an image from `docker load`. `docker stack deploy`
# pins a service to a digest, and a loaded image has none. The caller must check that the tag names a version.
switch_service_to_image_tag() {
  local service="$1" image="$2"
  info "No registry serves ${image}, so ${service} now uses the tag alone"
  # Change: docker service update --no-resolve-image --image <its tag> ${service}
  run docker_retry service update --detach --no-resolve-image --image "${image%@*}" "${service}"
}

# Prints instructions for running a service on an image from `docker load`. Such an image has no digest. So if its tag
# is not a version, as with "latest", the operator has to check the version and tag the image.
print_image_tagging_advice() {
  local service="$1"
  local update_command="docker service update --detach --no-resolve-image --image NAME:VERSION ${service}"
  echo "make sure that the loaded image has the cluster's version, tag it as NAME:VERSION, and run on a manager: ${update_command}"
}
