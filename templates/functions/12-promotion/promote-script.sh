# Promotion is a script of its own. The scripts that restore quorum only start it, and only if it may have work.

run_promote_script() {
  local script="${SELF%/*}/${PROMOTE_SCRIPT}" work status=0
  local -a arguments
  work=$(find_promotion_record)
  if [[ -z "${work}" ]]; then return 0; fi
  if [[ ! -f "${script}" ]]; then die 69 "${script} is missing" 'copy the reviewed bundle again'; fi
  mapfile -t arguments < <(list_given_options --address --moved --incident --verbose --also)
  PLAN_LOCK_FD="${LOCK_FD}" bash "${script}" --apply "${arguments[@]}" </dev/null >&3 || status=$?
  if ((status != 0)); then exit "$((status == 1 ? 70 : status))"; fi # it has reported its error: see `die`
}

# Prints the record of a hold, a quarantine or an unfinished promotion, or nothing. Files come first, because a held
# node accepts no writes while etcd is asked.
find_promotion_record() {
  compgen -G 'plan-recovery/holds/*' || compgen -G 'plan-recovery/stopped/*' \
    || read_etcd get --prefix --keys-only plan-recovery/ | sed -nE '/^plan-recovery\/(holds|quarantine|promotions)\//p'
}
