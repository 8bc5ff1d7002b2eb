# Tells the operator where to verify each database that has no instance on this host. Warnings about missing rows are
# saved only on this host. So if a database needs a repair, the printed command includes --compare, which makes the
# other host compare its rows.
advise_verifying_on_other_hosts() {
  local reports="$1"
  local database host option script="${SELF%/*/*}/databases/verify-databases.sh"
  jq -r 'select(.blocker == "elsewhere") | "\(.id) \(first(.nodes[]).hosts[0]) "
    + if any(.findings[]; .status == "repair") then "--compare \(.id)" else "" end' \
    <<<"${reports}" | while read -r database host option; do
    info "To verify ${database}, run on ${host}: bash ${script@Q} --apply --ask --host ${host} \
--recovery-host ${RECOVERY_HOST} --database ${database}${option:+ ${option}}"
  done
}
