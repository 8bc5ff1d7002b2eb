# Says where to verify each database that has no instance on this host. The repair notes stay here, so they become --compare.
report_remote_verifications() {
  local database host options directory="${SELF%/*}"
  directory="${directory%/if-needed}/if-needed"
  jq -r 'select(.elsewhere) | "\(.id) \(.elsewhere) " + if .needs_repair then "--compare \(.id)" else "" end' \
    <<<"${DATABASE_ROWS}" | while read -r database host options; do
    info "To verify ${database}, run on ${host}: bash ${directory@Q}/verify-databases-on-${host}.sh --apply --ask \
--database ${database}${options:+ ${options}}"
  done
}
