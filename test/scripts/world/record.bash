# shellcheck shell=bash
# Records each change next to a copy of the script that makes it, for test/changes/check.ts.

record_change() {
  local directory="${WORLD_SUITE}/changes" script="/proc/${CLEAN:-}/fd/255" note="/tmp/script-${CLEAN:-}" digest former address
  # Every script exports its process ID as CLEAN, and bash keeps the script open as descriptor 255.
  if [[ ! -d "${directory}" || ! -f "${script}" ]]; then return 0; fi
  if [[ ! -s "${note}" ]]; then
    digest=$(sha1sum <"${script}")
    digest="${digest%% *}"
    if [[ ! -e "${directory}/${digest}.sh" ]]; then
      cp -- "${script}" "${directory}/draft.${SRANDOM}.${digest}" && mv -- "${_}" "${directory}/${digest}.sh"
    fi
    printf '%s\n' "${digest}" 1<>"${note}"
  fi
  read -r digest <"${note}"
  # The lists have the inventory's addresses.
  if [[ -e "${STATE_DIR}/moves" ]]; then
    while read -r former address; do set -- "${@//"${address}"/${former}}"; done <"${STATE_DIR}/moves"
  fi
  printf '%s\0' "${COMMAND}" "$@" $'\x1e' >>"${directory}/${digest}.calls"
}
