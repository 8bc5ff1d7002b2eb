# Shows the changes that the header of a script lists for the command of one step, or for all steps.
show_changes() {
  local listing_script="$1" listed_step="${2:-}"
  local listing change
  listing=$(get_listed_changes "${listing_script}" "${listed_step}")
  if [[ -z "${listing}" ]]; then return; fi
  if has_moves; then listing=$(replace_former_addresses . <<<"${listing}"); fi
  while IFS= read -r change; do
    if [[ "${change}" =~ if\ (--[a-z-]+)\ is\ given && -z "${OPTIONS["${BASH_REMATCH[1]}"]:-}" ]]; then continue; fi
    change=$(fill_in_variables "${change}")
    print_detail "    ${change}"
  done <<<"${listing}"
}

# A step that a dry run has reached is going to run, so its own conditions are printed only in a list of all steps.
get_listed_changes() {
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

# Replaces each $name, and then each ${TABLE[key]}, with its value if it has one yet. Nothing is evaluated.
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
