# Tells the operator where to verify each database that has no instance on this host. If a database needs a repair, the
# printed command includes --compare. Without that option, the other host would not compare the rows, because the
# warning about missing rows is saved only on this host.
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
