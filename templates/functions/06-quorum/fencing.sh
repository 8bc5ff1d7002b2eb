# Has the operator confirm that the lost servers are off. To a probe, a network partition looks the same as a power cut.

# Exits unless --fenced names only other servers. The option may also name:
# - a voting member listed in the backup, because the inventory may lack that server
# - a host whose IP address has changed, because its old machine has to be fenced
require_valid_fenced_option() {
  local backup_voters="$1"
  local host fenced="${OPTIONS[--fenced]:-}"
  for host in ${fenced//,/ }; do
    if has_moved "${host}"; then continue; fi
    if [[ "${host}" == "${HOST}" ]] || ! is_listed "${host}" "${OTHER_SERVERS[*]} ${backup_voters}"; then
      die 64 "--fenced names ${host}, which is not one of the other servers" "choose from: ${OTHER_SERVERS[*]}"
    fi
  done
}

# Exits unless the operator confirms that each unreachable server is off. This applies even with a saved restore plan,
# because a server may have been switched on since the plan was saved. Sets HAS_WAITED if the operator was prompted.
require_fencing() {
  local servers="${RESTORE[fence]:-}" host
  local -a unconfirmed=()
  for host in ${servers}; do
    if ! is_listed "${host}" "${OPTIONS[--fenced]:-}"; then unconfirmed+=("${host}"); fi
  done
  if ((${#unconfirmed[@]} == 0)); then
    return
  elif is_dry_run && can_prompt_operator; then
    request_prompt_for_option --fenced "${unconfirmed[*]}"
  elif is_dry_run; then
    info "You will be asked to confirm that the unreachable servers are off, unless you add --fenced ${servers// /,}"
  elif is_run_by_recover_sh && ! can_prompt_operator; then
    die 78 "${unconfirmed[0]} is not confirmed as fenced" "power off or isolate ${unconfirmed[*]}, then add --fenced ${servers// /,}"
  else
    confirm_fencing "${unconfirmed[*]}" "add --fenced ${servers// /,}"
    OPTIONS[--fenced]="${servers// /,}" HAS_WAITED='yes'
  fi
}

# Asks the operator to confirm that each given server is off, by typing the server's name. Exits if the operator
# declines. Servers that share a zone are confirmed together, by typing the zone's name.
# Decides: whether a server counts as off.
confirm_fencing() {
  local servers="$1" retry="$2"
  local groups group name host machines verb pronoun question
  local -a questions
  warn 'if the unreachable servers are running behind a network partition, a recovery causes split brain'
  groups=$(group_hosts_by_zone "${servers}")
  mapfile -t questions <<<"${groups}"
  for group in "${questions[@]}"; do
    name="${group%% *}" machines='' verb='Is' pronoun='it'
    for host in ${group#* }; do
      if [[ -n "${machines}" ]]; then machines+=' and ' verb='Are' pronoun='them'; fi
      machines+="${host}${FORMER_ADDRESS_OF["${host}"]:+" at its former address, ${FORMER_ADDRESS_OF["${host}"]},"}"
    done
    question="${verb} ${machines} powered off or isolated, with nobody else recovering ${pronoun}? To confirm, type ${name}:"
    if ! ask_to_confirm "${name}" "${question}"$'\n'; then
      die 78 "${name} is not confirmed as fenced" "power ${pronoun} off or isolate ${pronoun}, then ${retry}"
    fi
  done
}
