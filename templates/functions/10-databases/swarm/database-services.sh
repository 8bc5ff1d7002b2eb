# Recreates the databases' networks and services in a new Swarm, from the specs that the Control Plane has stored. The
# Control Plane cannot do this itself: it deploys them only in a database update, which needs a running primary.

# Recreates the missing networks and services of every database, for the hosts that are in this Swarm. A failure only
# causes a warning, so that one database cannot delay the others or the recovery. Verification reports that database
# later.
restore_database_services() {
  local databases database node_ids nodes
  databases=$(list_databases) || die 75 "could not list the databases at ${RECOVERY_API}" 'run this script again'
  if [[ -z "${databases}" ]]; then return 0; fi
  node_ids=$(docker_retry node ls --quiet)
  # Map each host to its Swarm node id. Skip hosts that have not returned, whose ids still belong to the old Swarm.
  # shellcheck disable=SC2016  # jq variables
  nodes=$(api_query /v1/hosts -c --arg ids "${node_ids}" '
    .hosts | map({key: .id, value: .cohort.member_id} | select(IN(.value; $ids / "\n" | .[]))) | from_entries
    ') || die 75 "could not read the hosts from the API at ${RECOVERY_API}" 'run this script again in a minute'
  for database in ${databases}; do
    recreate_database_swarm_objects "${database}" "${nodes}"
  done
  update_service_node_constraints "${nodes}"
}

# Updates the placement constraints of the databases' services. A host that has left the Swarm and joined it again has a
# new Swarm node id, but its services are still pinned to the old id and cannot start.
update_service_node_constraints() {
  local nodes="$1"
  local changes service old_constraint new_constraint
  changes=$(get_database_services | jq -r --argjson nodes "${nodes}" '
    .[].Spec | "node.id==\($nodes[.Labels["pgedge.host.id"]] // empty)" as $new
    | "\(.Name) \(.TaskTemplate.Placement.Constraints[] | select(startswith("node.id==") and . != $new)) \($new)"')
  if [[ -z "${changes}" ]]; then return 0; fi
  while read -r service old_constraint new_constraint; do
    # Change: docker service update --no-resolve-image --constraint-rm <old node> --constraint-add <node> <database service>
    run docker_retry service update --detach --no-resolve-image \
      --constraint-rm "${old_constraint}" --constraint-add "${new_constraint}" "${service}" </dev/null
  done <<<"${changes}"
}

recreate_database_swarm_objects() {
  local database="$1" nodes="$2"
  local resources stopped networks services requests kind name body
  resources=$(get_database_resources "${database}") || die_database_unreadable "${database}"
  if [[ "${resources}" == '{}' ]]; then return 0; fi
  stopped=$(list_stopped_instances "${database}")
  networks=$(docker_retry network ls --format '{{.Name}}')
  services=$(get_service_names)
  requests=$(jq_build_swarm_requests -r --argjson nodes "${nodes}" --arg stopped "${stopped}" \
    --rawfile networks /dev/fd/4 --rawfile services /dev/fd/5 4<<<"${networks}" 5<<<"${services}" <<<"${resources}")
  if [[ -z "${requests}" ]]; then return 0; fi
  while read -r kind name body; do
    create_swarm_object "${kind}" "${name}" <<<"${body}"
  done <<<"${requests}"
}

# Posts the spec on standard input to the Docker Engine API, because the CLI does not accept a spec.
create_swarm_object() {
  local kind="$1" name="$2"
  local socket="${DOCKER_HOST:-unix:///var/run/docker.sock}" response_file="${SCRATCH}/docker-response" status
  log_change "POST /${kind}s/create for ${name}"
  # Change: POST http://localhost/{networks,services}/create (on Docker's socket, for each one that a database lacks)
  status=$(http_request "${DEADLINE_SWARM}" --unix-socket "${socket#unix://}" -o "${response_file}" \
    -w '%{http_code}' -H 'Content-Type: application/json' --data-binary @- "http://localhost/${kind}s/create") \
    || die 75 "Docker did not respond to the request to create ${kind} ${name}" 'run this script again'
  case "${status}" in
    201) info "Recreated ${kind} ${name}" ;;
    409) ;; # Another returning host has just created it.
    *) warn "could not recreate ${kind} ${name}, verification will try again: $(<"${response_file}")" ;;
  esac
}
