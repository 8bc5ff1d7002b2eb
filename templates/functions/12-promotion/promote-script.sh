# These functions run promote.sh whenever it may be needed. It is the only script that promotes a replica.

# Runs promote.sh if a node is held, an instance is quarantined, or a promotion is unfinished. Looks for marker files on
# this host before asking etcd, which is slower. Speed matters, because a held node accepts no writes.
# Changes for its caller: what promote.sh declares.
run_promote_script_if_needed() {
  local records
  if has_any_file plan-recovery/{holds,stopped}/*; then records='local'; else records=$(list_promotion_keys); fi
  if [[ -n "${records}" ]]; then run_promote_script --apply; fi
}

# Runs promote.sh to finish the promotions that etcd lists as unfinished. It begins no new promotion.
# Changes for its caller: what promote.sh declares.
resume_unfinished_promotions() {
  local records
  records=$(read_etcd get --prefix --keys-only plan-recovery/promotions/)
  if [[ -n "${records}" ]]; then run_promote_script --apply --finish-only; fi
}

# Prints the etcd keys of all holds, quarantines and unfinished promotions.
list_promotion_keys() {
  read_etcd get --prefix --keys-only plan-recovery/ | sed -nE '/^plan-recovery\/(holds|quarantine|promotions)\//p'
}

# Changes for its caller: what promote.sh declares.
run_promote_script() {
  run_bundle_script databases/promote.sh --host "${HOST}" --recovery-host "${RECOVERY_HOST}" "$@" \
    ${OPTIONS[--also]:+--also "${OPTIONS[--also]}"} ${OPTIONS['--hold-promotions']:+--hold-promotions} </dev/null >&3
}
