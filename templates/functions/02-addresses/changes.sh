# Prints the changes that this script may make, with current addresses and values filled in. Given '', prints every
# change with the conditions under which it happens. Given a step's command, prints only that step's changes, for a dry
# run. The conditions are then left out, because a dry run shows only the steps that would run.
# Each row of CHANGES is FUNCTION|OPTION|CONDITIONS|CHANGE. A row with an OPTION is skipped unless that flag was given.
show_planned_changes() {
  local step_command="$1"
  local row name flag conditions change
  local -a printed=()
  for row in "${CHANGES[@]}"; do
    IFS='|' read -r name flag conditions change <<<"${row}"
    if [[ -n "${flag}" && -z "${OPTIONS["${flag}"]:-}" ]]; then continue; fi
    if ! is_listed "${name}" "${step_command:-${name}}"; then continue; fi
    if [[ -z "${step_command}" ]]; then change+="${conditions}"; fi
    if is_one_of "${change}" "${printed[@]}"; then continue; fi
    printed+=("${change}")
    if has_any_address_changed; then change=$(replace_former_addresses . <<<"${change}"); fi
    change=$(fill_in_variables "${change}")
    print_dry_run_detail "    ${change}"
  done
}

# Replaces each %{NAME} and %{TABLE[key]} in a text with that variable's value, without running the text as shell code.
# If a variable has no value yet, its name is printed instead.
fill_in_variables() {
  local filled="$1"
  local pattern unread reference
  for pattern in '%\{([A-Za-z_]+)\}(.*)' '%\{([A-Z_]+_OF\[[a-z0-9-]+\])\}(.*)'; do
    unread="${filled}" filled=''
    while [[ "${unread}" =~ ${pattern} ]]; do
      reference="${BASH_REMATCH[1]}"
      filled+="${unread%"${BASH_REMATCH[0]}"}${!reference:-\$${reference}}"
      unread="${BASH_REMATCH[2]}"
    done
    filled+="${unread}"
  done
  printf '%s\n' "${filled}"
}
