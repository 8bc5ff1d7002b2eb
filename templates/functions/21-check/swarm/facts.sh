# Prints the facts about the Swarm for the restore plan, as JSON.
describe_swarm() {
  local docker_root options='' stack=''
  docker_root=$(get_docker_info .DockerRootDir)
  if [[ "${SWARM_ACTION}" == 'force' ]]; then options=$(list_force_new_cluster_options "${docker_root}"); fi
  if is_one_of "${SWARM_ACTION}" create replace; then stack=$(<"${SCRATCH}/stack-digest"); fi
  jq_describe_swarm -c --arg action "${SWARM_ACTION}" --arg root "${docker_root}" --arg options "${options}" \
    --arg stack "${stack}" <<<"${SWARM_SETTINGS}"
}
