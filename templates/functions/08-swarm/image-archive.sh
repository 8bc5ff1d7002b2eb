# Checks the image archive that save-images.sh writes and serve-images.sh loads. With the containerd image store,
# `docker save` can silently leave out layers. It also omits the name of an image that was specified by digest.

# Exits unless an archive from `docker save` has every layer of its images, with the right checksum.
# Trusted: tar passes each file to sha256sum, and extracts nothing.
require_complete_image_archive() {
  local archive="$1" fix="$2"
  local members checksums missing
  # shellcheck disable=SC2016  # expanded by the shell that tar starts
  if ! members=$(with_timeout "${DEADLINE_TRANSFER}" tar -tf "${archive}") \
    || ! checksums=$(with_timeout "${DEADLINE_TRANSFER}" tar -xf "${archive}" --to-command 'echo "$TAR_FILENAME $(sha256sum)"'); then
    die 78 "${archive} cannot be read to its end" "${fix}"
  elif ! is_listed manifest.json "${members}"; then
    die 78 "${archive} was not written by docker save" "${fix}"
  fi
  missing=$(read_image_archive_manifest "${archive}" \
    | jq_list_incomplete_images -r --rawfile members /dev/fd/4 --rawfile checksums /dev/fd/5 4<<<"${members}" 5<<<"${checksums}")
  if [[ -n "${missing}" ]]; then die 78 "in ${archive}, layers are missing or damaged for ${missing//$'\n'/, }" "${fix}"; fi
}

read_image_archive_manifest() {
  local archive="$1"
  with_timeout "${DEADLINE_TRANSFER}" tar -xOf "${archive}" --occurrence manifest.json
}

# Prints the name and tag of each image in an archive. Docker leaves docker.io out of the names.
list_archived_images() {
  local archive="$1"
  read_image_archive_manifest "${archive}" | jq -r '.[].RepoTags[]?'
}

# Prints the registry in the name of an image, or nothing for an image of Docker Hub.
get_image_registry() {
  local image="$1"
  if [[ "${image}" =~ ^([^/]*[.:][^/]*|localhost)/ && "${image}" != docker.io/* ]]; then echo "${BASH_REMATCH[1]}"; fi
}
