# Succeeds if the first argument equals one of the others.
is_one_of() {
  local wanted="$1"
  local candidate
  for candidate in "${@:2}"; do
    if [[ "${candidate}" == "${wanted}" ]]; then return 0; fi
  done
  return 1
}

# Succeeds if an item is in a list. The list's items are separated by commas or white space.
is_listed() {
  local wanted="$1" list="$2"
  local -a items
  read -ra items <<<"${list//[,$'\n']/ }"
  is_one_of "${wanted}" "${items[@]}"
}

# Succeeds if two lists have the same items, in any order.
has_same_items() {
  local first="$1" second="$2"
  local item
  local -a items
  read -ra items <<<"${first//,/ } ${second//,/ }"
  for item in "${items[@]}"; do
    if ! is_listed "${item}" "${first}" || ! is_listed "${item}" "${second}"; then return 1; fi
  done
}

# Calls a function for each item of a list, in parallel, and prints the outputs in the order of the list. The calls run
# as the stages of one pipeline. Fails if any call fails.
query_each_in_parallel() {
  local list="$1" ask=("${@:2}")
  local item others answer status=0
  read -r item others <<<"${list//$'\n'/ }"
  if [[ -z "${item}" ]]; then return 0; fi
  query_each_in_parallel "${others}" "${ask[@]}" | {
    answer=$("${ask[@]}" "${item}" </dev/null) || status=$?
    if ((status == 0)) && [[ -n "${answer}" ]]; then printf '%s\n' "${answer}"; fi
    cat && exit "${status}"
  }
}
