# Sends a GET request to the Patroni of an instance on this host, from within its container. Fails with curl's status,
# which is 7 if nothing listens there.
request_local_patroni() {
  local instance="$1" url="$2"
  local container
  container=$(with_timeout 5 'docker' ps --quiet --latest --filter status=running \
    --filter "label=pgedge.instance.id=${instance}") || return 1
  if [[ -z "${container}" ]]; then return 7; fi
  with_timeout 5 'docker' exec "${container}" curl -s --noproxy '*' --max-time 3 "${url}"
}
