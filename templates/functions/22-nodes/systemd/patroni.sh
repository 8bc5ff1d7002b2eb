# Sends a GET request to the Patroni of an instance on this host. Fails with curl's status, which is 7 if nothing
# listens there.
request_local_patroni() {
  local url="$2"
  http_request 3 "${url}"
}
