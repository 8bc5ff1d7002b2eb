# These functions run promote.sh if it may have work to do. No other script promotes a replica.

# Runs the promote script if a node is held, an instance is quarantined, or a promotion is unfinished. This host's files
# are checked first, because that is faster than asking etcd, and a held node accepts no writes while it waits.
run_promote_script_if_needed() {
  local records
  if has_any_file plan-recovery/{holds,stopped}/*; then records='local'; else records=$(list_promotion_keys); fi
  if [[ -n "${records}" ]]; then run_promote_script --apply; fi
}

# Runs the promote script if etcd lists an unfinished promotion. No further instance is promoted.
resume_unfinished_promotions() {
  local records
  records=$(read_etcd get --prefix --keys-only plan-recovery/promotions/)
  if [[ -n "${records}" ]]; then run_promote_script --apply --finish-only; fi
}

# Prints the etcd keys of all holds, quarantines and unfinished promotions.
list_promotion_keys() {
  read_etcd get --prefix --keys-only plan-recovery/ | sed -nE '/^plan-recovery\/(holds|quarantine|promotions)\//p'
}

run_promote_script() {
  run_bundle_script databases/promote.sh --host "${HOST}" --recovery-host "${RECOVERY_HOST}" "$@" \
    ${OPTIONS[--also]:+--also "${OPTIONS[--also]}"} </dev/null >&3
}
