# Stops phases 1 to 4 if the restore plan no longer fits. Each phase begins by running check.sh, which is read-only.

# Exits unless the check finds no returned majority and, until the restored cluster has started, no newer revision, no
# second recovery, no changed data and no expired restore plan. `job` says which guards of check.sh are to run.
require_guards_to_pass() {
  local job="$1"
  local original
  original=$(get_original_data_dir)
  # check.sh locks the original data through descriptor 6. The lock lasts for as long as this script keeps that open.
  if [[ -e "${original}/member/snap/db" ]]; then exec 6<"${original}/member/snap/db"; fi
  run_check --before "${job}"
}

# Runs check.sh with the given options, and exits if it fails.
# Trusted: check.sh is read-only.
run_check() {
  EXIT_HOOKS+=(record_old_cluster_leader)
  run_script_for_phase check.sh --host "${HOST}" "$@" >&3
}

# Runs when a phase exits. If check.sh has seen the old cluster with a leader, saves that evidence of a network partition
# with the revision of this host's etcd data. The operator may power that leader off, and no later probe would see it.
# A dry run saves it only if its restore plan may be applied later: with --save-plan, or under an interactive recover.sh.
record_old_cluster_leader() {
  local revision=''
  if [[ -e "${SCRATCH}/leader-seen" ]]; then revision=$(<"${SCRATCH}/leader-seen"); fi
  if [[ -z "${revision}" ]]; then return 0; fi
  if is_dry_run && [[ -z "${OPTIONS['--save-plan']:-}" ]] && ! can_prompt_operator; then return 0; fi
  run mkdir -p -- plan-recovery
  run write_file plan-recovery/leader-seen <<<"${revision}"
}

# Exits if this host's etcd has a leader again. Saving a large snapshot takes minutes, and a returning server may have
# restored quorum meanwhile. If the local etcd does not answer, this checks the fenced servers instead. It exits if any
# of them is back, because that server may have restored quorum.
require_local_etcd_still_leaderless() {
  local has_leader absent host listening
  local -a peer_urls=()
  has_leader=$(probe_etcd_has_leader "${CLIENT_URL}")
  if [[ "${has_leader}" == 'yes' ]]; then
    die 78 "${HOST} has an etcd leader again: quorum is not lost" 'start the hosts that are still down'
  elif [[ "${has_leader}" == 'silent' ]]; then
    absent=$(get_other_servers_in_state unreachable)
    for host in ${absent}; do peer_urls+=("${PEER_URL_OF["${host}"]}"); done
    listening=$(get_listening_endpoints 0.3 "${peer_urls[@]}")
    if [[ -n "${listening}" ]]; then exit_for_stale_plan "a fenced server is listening at ${listening%%$'\n'*}"; fi
  fi
}

# Exits unless two runs of check.sh have found the same situation. The arguments are the restore plans of both runs.
require_unchanged_situation() {
  local old_plan="$1" new_plan="$2"
  local change
  change=$(jq_compare_facts -nr "${old_plan}" "${new_plan}")
  if [[ -n "${change}" ]]; then exit_for_stale_plan "${change}"; fi
}

# Exits because the restore plan is out of date. An interactive recover.sh then makes a new plan for confirmation.
exit_for_stale_plan() {
  local change="$1" fix='run this script again'
  if can_prompt_operator && ! is_dry_run; then exit_to_confirm_again "${change}"; fi
  if [[ -n "${OPTIONS[--plan]:-}" ]]; then fix='save a new plan with --save-plan FILE. The work done so far is kept'; fi
  die 75 "this has changed since the restore plan was made: ${change}" "${fix}"
}
