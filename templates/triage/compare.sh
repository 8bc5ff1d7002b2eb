# triage.sh --compare.

# Prints the ranking and the next command. Exits with 78 if no host can be recommended.
compare_triage_reports() {
  local file inputs='' excluded now preferred comparison host backup
  for file in "$@"; do
    if [[ ! -r "${file}" || -d "${file}" ]]; then die 78 "cannot read ${file}" 'name the files written by triage.sh --json'; fi
    inputs+=$(jq -Rs --arg file "${file}" 'try {$file, evidence: fromjson} catch {$file, problem: "not valid JSON"}' -- "${file}")
  done
  excluded=$(jq -Rc 'split(",")' <<<"${OPTIONS[--without]:-}")
  printf -v now '%(%s)T' -1
  preferred=$(get_planned_recovery_host "${SELF%/*}")
  comparison=$(jq -s --argjson now "${now}" --argjson without "${excluded}" --arg preferred "${preferred}" \
    "${COMPARE_JQ}" <<<"${inputs}")
  if [[ -n "${OPTIONS[--json]:-}" ]]; then printf '%s\n' "${comparison}"; else jq -r '.lines[]' <<<"${comparison}"; fi

  host=$(jq -r '.host // empty' <<<"${comparison}")
  if [[ -z "${host}" ]]; then exit 78; fi
  backup=$(jq -r '.snapshot.path // empty' <<<"${comparison}")
  print_recovery_command "${host}" "${backup}" | print_report
}

# Prints the recovery host of the plan in a directory, or nothing.
get_planned_recovery_host() {
  local directory="$1"
  jq -r .recovery.host "${directory}/plan.json" 2>/dev/null || true
}

print_recovery_command() {
  local host="$1" backup="$2"
  local directory planned_host
  for directory in "${SELF%/*}" "${SELF%/*}/${host}" "${SELF%/*/*}/${host}"; do
    planned_host=$(get_planned_recovery_host "${directory}")
    if [[ "${planned_host}" == "${host}" ]]; then
      echo "Bundle: ${directory}"
      echo "Next: on ${host}, in its copy of that directory, run: bash recover.sh${backup:+ --from ${backup@Q}}"
      return
    fi
  done
  echo "Next: this bundle has no plan for ${host}. On a workstation, run plan choose with the same files and the inventory."
}
