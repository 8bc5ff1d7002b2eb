# Runs ACE in a directory. The superuser may only connect from the database's own network, so ACE borrows that of an
# instance on this host. Fails if there is none.
run_ace() {
  local database="$1" directory="$2" arguments=("${@:3}")
  local container image program
  container=$(find_database_container "${database}")
  image=$(docker_once inspect --format '{{.Image}}' "${container}" 2>"${SCRATCH}/output") || return
  program=$(type -P 'ace')
  # Irreversible: docker run --rm ... --entrypoint /ace ... (ACE inserts the rows that a surviving node has missed)
  run with_timeout "${DEADLINE_TRANSFER}" 'docker' run --rm --network "container:${container}" --user 0 \
    --security-opt label=disable --volume "${directory}:${directory}" --workdir "${directory}" \
    --volume "${program}:/ace:ro" --entrypoint /ace "${image}" "${arguments[@]}"
}
