# Prints the changes that a script will make, as listed in its header comment, with current addresses and values filled
# in. If the command of a step is given, prints only the changes of that step.
show_planned_changes() {
  local listing_script="$1" listed_step="${2:-}"
  local listing change
  listing=$(get_changes_from_script_header "${listing_script}" "${listed_step}")
  if [[ -z "${listing}" ]]; then return; fi
  if has_any_address_changed; then listing=$(replace_former_addresses . <<<"${listing}"); fi
  while IFS= read -r change; do
    if [[ "${change}" =~ if\ (--[a-z-]+)\ is\ given && -z "${OPTIONS["${BASH_REMATCH[1]}"]:-}" ]]; then continue; fi
    change=$(fill_in_variables "${change}")
    print_dry_run_detail "    ${change}"
  done <<<"${listing}"
}

# Prints the changes that a script's header comment lists, for one step or for all steps. The list for all steps also
# says under which conditions each step runs. The list for one step omits those conditions, because a dry run shows a
# step only when they are met.
get_changes_from_script_header() {
  local script="$1" step_command="$2"
  STEP_COMMAND="${step_command}" awk '
    BEGIN { wanted = ENVIRON["STEP_COMMAND"] }
    /^$/ { exit }
    /^#   [a-z_]+:/ {
      selected = (wanted == "" || index(" " wanted " ", " " substr($2, 1, length($2) - 1) " "))
      conditions = (wanted == "" ? substr($0, index($0, ":") + 1) : "")
    }
    selected && sub(/^#     /, "") && sub(/  @[^ ]*$/, "") && !seen[$0]++ { print $0 conditions }' "${script}"
}

# Replaces each $name in a text, and then each ${TABLE[key]}, with the variable's value. A variable that has no value
# yet is left as it is. The text is never run as shell code.
fill_in_variables() {
  local filled="$1"
  local pattern unread reference
  # shellcheck disable=SC2016  # regular expressions
  for pattern in '\$([A-Za-z_]+)(.*)' '\$\{([A-Z_]+_OF\[[a-z0-9-]+\])\}(.*)'; do
    unread="${filled}" filled=''
    while [[ "${unread}" =~ ${pattern} ]]; do
      reference="${BASH_REMATCH[1]}"
      filled+="${unread%"${BASH_REMATCH[0]}"}${!reference:-${BASH_REMATCH[0]%"${BASH_REMATCH[2]}"}}"
      unread="${BASH_REMATCH[2]}"
    done
    filled+="${unread}"
  done
  printf '%s\n' "${filled}"
}
