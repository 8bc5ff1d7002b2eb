# shellcheck shell=bash
# Simulates ip: the machine's addresses, and one routing rule. A public address is behind NAT, so it is not listed.

is_mutation() { [[ "$1" == rule && "$2" != list ]]; }

respond() {
  local address family
  local -a own=(127.0.0.1)
  while IFS= read -r address; do
    take address "names/${address}" "${address}"
    is "host/${WORLD_HOST}/public-address" "${address}" || own+=("${address}")
  done <"${STATE_DIR}/host/${WORLD_HOST}/addresses"
  take address "host/${WORLD_HOST}/swarm-address"
  if [[ -n "${address}" ]]; then own+=("${address}"); fi
  case "$*" in
    -o*' address' | -o*' address show')
      for address in "${own[@]}"; do
        if [[ "${address}" == *:* ]]; then family=inet6; else family=inet; fi
        printf '2: eth0    %s %s/24 scope global eth0\n' "${family}" "${address}"
      done
      ;;
    -o*' route get '*)
      if [[ " ${own[*]} " == *" $4 "* ]]; then
        printf 'local %s dev lo src %s uid 0 \\    cache <local> \n' "$4" "$4"
      else
        printf '%s dev eth0 src %s uid 0 \\    cache \n' "$4" "${own[-1]}"
      fi
      ;;
    'rule add '*) put "host/${WORLD_HOST}/ip-rule" "${*:5}" ;;
    'rule del '*) rm -- "${STATE_DIR}/host/${WORLD_HOST}/ip-rule" ;;
    'rule list pref 1') if ! is "host/${WORLD_HOST}/ip-rule" ''; then cat -- "${STATE_DIR}/host/${WORLD_HOST}/ip-rule"; fi ;;
    *) unsupported "$*" ;;
  esac
}
