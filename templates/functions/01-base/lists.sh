# Succeeds if the first argument equals one of the others.
is_one_of() {
  local wanted="$1"
  local candidate
  for candidate in "${@:2}"; do
    if [[ "${candidate}" == "${wanted}" ]]; then return 0; fi
  done
  return 1
}

# Succeeds if a list, separated by commas or white space, has exactly this item.
is_listed() {
  local wanted="$1" list="$2"
  local -a items
  read -ra items <<<"${list//[,$'\n']/ }"
  is_one_of "${wanted}" "${items[@]}"
}
