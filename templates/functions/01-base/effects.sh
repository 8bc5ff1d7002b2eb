# Makes sure that the operator has confirmed each effect of a script, such as "host-2 is removed". recover.sh shows the
# effects that a dry run finds. With --apply, the script works them out again, and stops if one is new.

# Declares one effect of this script, such as the removal of a host. A dry run adds the effect to the confirmation
# prompt of recover.sh. With --apply, exits if the operator was asked but was not shown this effect. The arguments are:
# - subject: what is affected (a host, a database or DATABASE:NODE)
# - effect: KIND or KIND:VALUE:VALUE. Include every value from the description: only subject and effect are compared
# - description: the text that the operator sees
# Decides: whether the operator has confirmed an effect.
announce_planned_effect() {
  local subject="$1" effect="$2" description="$3"
  if is_dry_run; then
    add_to_summary effect subject="${subject}" effect="${effect}" text="${description}"
  elif ! has_operator_confirmed_script; then
    return 0
  elif is_in_summary confirmed subject="${subject}" effect="${effect}"; then
    record_event confirmed subject="${subject}" effect="${effect}" outcome="${description}"
  else
    exit_to_confirm_again "${subject} ${description}"
  fi
}

# Exits because something has changed since the operator confirmed. recover.sh then repeats the dry run, and asks again.
exit_to_confirm_again() {
  local change="$1"
  info "This has changed since you confirmed: ${change}"
  request_prompt_for_option --confirm ''
  exit 75
}

# Calls announce_planned_effect for each line of the argument. Each line has the form SUBJECT EFFECT DESCRIPTION.
announce_planned_effects() {
  local effects="$1"
  local subject effect description
  while read -r subject effect description; do
    if [[ -n "${subject}" ]]; then announce_planned_effect "${subject}" "${effect}" "${description}"; fi
  done <<<"${effects}"
}

# Succeeds if recover.sh has shown a confirmation prompt for this very script, and the operator has agreed. Phases 2 to
# 4 have no prompt of their own, because phase 1's prompt covers them. Likewise, a parent's prompt covers its child.
has_operator_confirmed_script() {
  can_prompt_operator && ! is_step_of_another_script && is_in_summary confirmed script="${SELF##*/}"
}

# Adds an effect to IRREVERSIBLE, the description of what this run cannot undo.
add_irreversible_effect() {
  local effect="$1"
  IRREVERSIBLE="${IRREVERSIBLE:+${IRREVERSIBLE%.}; }${effect}."
}

# Prints a step or a command of a dry run. An interactive recover.sh hides these details until the operator types
# `show`, and --status omits them.
print_dry_run_detail() {
  local text="$1"
  if [[ "${PLAN_GUIDED:-}" =~ interview|status ]]; then
    add_to_summary detail text="${text}"
  else
    print_line "${text}"
  fi
}
