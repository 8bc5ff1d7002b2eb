# A consequence is an effect of a script, such as "host-2 is removed". An interactive recover.sh asks the operator to
# confirm the consequences that a dry run has listed. With --apply, the script works out its consequences again, and
# stops if it finds one that the operator has not confirmed.

# In a dry run, adds one effect of this script to the confirmation prompt of recover.sh. With --apply, exits if the
# operator was shown that prompt and it lacked this effect. `subject` is what is affected: a host, a database or
# DATABASE:NODE. Subjects with the same `outcome` share a line in the prompt.
announce_planned_effect() {
  local subject="$1" outcome="$2"
  if is_dry_run; then
    add_to_summary "Consequence: ${subject} ${outcome}"
  elif ! has_operator_confirmed_script; then
    return 0
  elif has_match -xF -- "Confirmed: ${subject} ${outcome}" /dev/fd/8; then
    log "Confirmed: ${subject} ${outcome}"
  else
    info "This has changed since you confirmed: ${subject} ${outcome}"
    request_prompt_for_option --confirm ''
    exit 75
  fi
}

# Calls announce_planned_effect for each line of a text. A line has the affected host or database, then the effect on
# it.
announce_planned_effects() {
  local consequences="$1"
  local subject outcome
  while read -r subject outcome; do
    if [[ -n "${subject}" ]]; then announce_planned_effect "${subject}" "${outcome}"; fi
  done <<<"${consequences}"
}

# Succeeds if recover.sh has shown the operator the effects of this script, and the operator has confirmed them. Fails
# in phases 2 to 4, which the confirmation of phase 1 covers, and in a child script, which its parent's confirmation
# covers.
has_operator_confirmed_script() {
  can_prompt_operator && ! is_step_of_another_script && has_match -xF -- "Confirmed script: ${SELF##*/}" /dev/fd/8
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
  if [[ "${PLAN_GUIDED:-}" =~ interview|status ]]; then add_to_summary "Detail: ${text}"; else print_line "${text}"; fi
}
