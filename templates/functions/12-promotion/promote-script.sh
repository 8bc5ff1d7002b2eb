# Only the promote script promotes replicas. Other scripts start it through these functions, if it may have work to do.

# Runs the promote script if any node is held without a primary, any instance is quarantined, or a promotion is
# unfinished. This host's files are checked before etcd to save time, because a held node accepts no writes meanwhile.
run_promote_script_if_needed() {
  local records
  if has_any_file plan-recovery/{holds,stopped}/*; then records='local'; else records=$(list_promotion_keys); fi
  if [[ -n "${records}" ]]; then run_promote_script --apply; fi
}

resume_unfinished_promotions() {
  local records
  records=$(read_etcd get --prefix --keys-only plan-recovery/promotions/)
  if [[ -n "${records}" ]]; then run_promote_script --apply --finish-only; fi
}

list_promotion_keys() {
  read_etcd get --prefix --keys-only plan-recovery/ | sed -nE '/^plan-recovery\/(holds|quarantine|promotions)\//p'
}

# Runs the promote script with the given arguments and this script's common options, and exits if it fails.
run_promote_script() {
  local arguments=("$@")
  local script="${SELF%/*}/${PROMOTE_SCRIPT}" status=0
  local given
  local -a options=()
  if [[ ! -f "${script}" ]]; then die 69 "${script} is missing" 'copy the reviewed bundle again'; fi
  given=$(list_given_options --address --moved --incident --verbose --wait-factor --also)
  if [[ -n "${given}" ]]; then mapfile -t options <<<"${given}"; fi
  EXIT_HOOKS+=(stop_child_scripts)
  run_child_script promote "${script}" "${arguments[@]}" "${options[@]}" || status=$?
  if ((status != 0)); then exit "$((status == 1 ? 70 : status))"; fi # the promote script has printed its own error
}
