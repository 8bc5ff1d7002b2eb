# On a terminal, recover.sh shows the consequences that a dry run has announced, instead of its commands. With --apply the
# script observes and announces them again, and stops at the first one that the operator has not confirmed.

# Announces a consequence in a dry run, or checks that the operator has confirmed it. The subject is a host, a database
# or DATABASE:NODE. Subjects with the same outcome share a line in the confirmation prompt.
announce_consequence() {
  local subject="$1" outcome="$2"
  if is_dry_run; then
    add_to_summary "Consequence: ${subject} ${outcome}"
  elif ! is_held_to_confirmation; then
    return 0
  elif has_match -xF -- "Confirmed: ${subject} ${outcome}" /dev/fd/8; then
    log "Confirmed: ${subject} ${outcome}"
  else
    info "This has changed since you confirmed: ${subject} ${outcome}"
    request_option --confirm ''
    exit 75
  fi
}

# Announces several consequences, given as one line of SUBJECT OUTCOME each.
announce_consequences() {
  local consequences="$1"
  local subject outcome
  while read -r subject outcome; do
    if [[ -n "${subject}" ]]; then announce_consequence "${subject}" "${outcome}"; fi
  done <<<"${consequences}"
}

# Succeeds if the operator has confirmed the consequences of this very script. Phases 2 to 4 are covered by the
# confirmation of phase 1 instead, and a child script by that of the script that starts it.
is_held_to_confirmation() {
  is_interviewing && ! is_step_of_another_script && has_match -xF -- "Confirmed script: ${SELF##*/}" /dev/fd/8
}

# Adds an effect to IRREVERSIBLE, the description of what this run cannot undo.
add_irreversible() {
  local effect="$1"
  IRREVERSIBLE="${IRREVERSIBLE:+${IRREVERSIBLE%.}; }${effect}."
}

# Prints a step or a command of a dry run. An interactive recover.sh hides these details until the operator types
# `show`, and --status omits them.
print_detail() {
  local text="$1"
  if [[ "${PLAN_GUIDED:-}" =~ interview|status ]]; then add_to_summary "Detail: ${text}"; else print_line "${text}"; fi
}
