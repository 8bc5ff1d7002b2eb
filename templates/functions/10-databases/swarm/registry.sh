# Checks that the image registry is reachable. The Control Plane contacts the registry when it updates a database, even
# if every host already has the image.

# Exits if the database's spec names an image explicitly and the registry does not answer. The update would be rejected
# anyway, because each host of the database first looks that image up in the registry.
require_registry_for_spec_images() {
  local database="$1" request_file="$2"
  local images hosts
  images=$(jq -r '[.spec | ., .nodes[] | .orchestrator_opts.swarm.image | values] | unique[]' "${request_file}") || return
  if [[ -z "${images}" ]]; then return 0; fi
  hosts=$(jq -r '[.spec.nodes[].host_ids[]] | unique | join(",")' "${request_file}") || return
  require_registry "${images}" "${hosts}" "the Control Plane rejects every update of database ${database}"
}

# Exits unless the registry serves the database's images. This is checked before a node is dropped for a rebuild,
# because the node cannot be added again unless its host can pull the image.
require_registry_for_node_images() {
  local database="$1" hosts="$2"
  local images
  images=$(docker_retry service ls --filter "label=pgedge.database.id=${database}" --format '{{.Image}}' | sort -u)
  require_registry "${images}" "${hosts}" "a node of database ${database} could not be added again after it is dropped"
}

# Exits unless the registry answers for each image. Only this host's access can be tested, but the error message names
# all hosts that need the registry.
require_registry() {
  local images="$1" hosts="$2" effect="$3"
  local image
  for image in ${images}; do
    if is_registry_answering "${image}"; then continue; fi
    if ! is_listed "${HOST}" "${hosts}"; then hosts="${HOST},${hosts}"; fi
    die 75 "no registry serves ${image}, so ${effect}" \
      "on ${hosts//,/, }, serve the saved images with serve-images.sh (see no-registry.md); then run this script again"
  done
}
