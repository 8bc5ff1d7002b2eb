# Implements triage.sh --compare, which ranks the servers by how new their etcd data is.

# Prints the ranking and the next command. Exits with 78 if no host can be recommended.
compare_triage_reports() {
  local file inputs='' excluded now preferred='' comparison host backup
  for file in "$@"; do
    if [[ ! -r "${file}" || -d "${file}" ]]; then die 78 "cannot read ${file}" 'name the files written by triage.sh --json'; fi
    inputs+=$(jq -Rs --arg file "${file}" 'try {$file, evidence: fromjson} catch {$file, problem: "not valid JSON"}' -- "${file}")
  done
  excluded=$(jq -Rc 'split(",")' <<<"${OPTIONS[--without]:-}")
  printf -v now '%(%s)T' -1
  if ((${#RECOVERY_HOSTS[@]} == 1)); then preferred="${RECOVERY_HOSTS[0]}"; fi
  comparison=$(jq -s --argjson now "${now}" --argjson without "${excluded}" --arg preferred "${preferred}" \
    "${COMPARE_JQ}" <<<"${inputs}")
  if [[ -n "${OPTIONS[--json]:-}" ]]; then printf '%s\n' "${comparison}"; else jq -r '.lines[]' <<<"${comparison}"; fi

  host=$(jq -r '.host // empty' <<<"${comparison}")
  if [[ -z "${host}" ]]; then exit 78; fi
  backup=$(jq -r '.snapshot.path // empty' <<<"${comparison}")
  print_recovery_command "${host}" "${backup}" | print_report
}

print_recovery_command() {
  local host="$1" backup="$2"
  if is_one_of "${host}" "${RECOVERY_HOSTS[@]}"; then
    echo "Next: on ${host}, in its copy of this bundle, run: bash recover.sh${backup:+ --from ${backup@Q}}"
  else
    echo "Next: this bundle has no scripts to recover on ${host}. On a workstation, run plan choose with the same files and the inventory."
  fi
}
