# Says where to verify each database that has no instance on this host. The repair notes stay here, so they become --compare.
report_remote_verifications() {
  local database host option directory="${SELF%/*}"
  directory="${directory%/if-needed}/if-needed"
  jq -r 'select(.elsewhere) | "\(.id) \(.elsewhere) " + if .needs_repair then "--compare \(.id)" else "" end' \
    <<<"${DATABASE_ROWS}" | while read -r database host option; do
    info "To verify ${database}, run on ${host}: bash ${directory@Q}/verify-databases-on-${host}.sh --apply --ask \
--database ${database}${option:+ ${option}}"
  done
}
