# shellcheck shell=bash
# Records each call that changes something, next to a copy of the script that made it, for test/changes/check.ts. The
# calls go to WORLD_SUITE/changes, which a whole test run shares, and also to WORLD/changes if that exists.

record_change() {
  local script="/proc/${CLEAN:-}/fd/255" note="/tmp/script-${CLEAN:-}" directory name former address
  # Every script exports its process ID as CLEAN, and bash keeps the script open as descriptor 255.
  if [[ ! -d "${WORLD_SUITE}/changes" || ! -f "${script}" || -e "${WORLD}.unrecorded" ]]; then return 0; fi
  if [[ ! -s "${note}" ]]; then note_script "${script}" "${note}"; fi
  read -r name <"${note}"
  # Put the old addresses back, because a script's list of declared changes has the addresses of the inventory.
  if [[ -e "${STATE_DIR}/moves" ]]; then
    while read -r former address; do set -- "${@//"${address}"/${former}}"; done <"${STATE_DIR}/moves"
  fi
  for directory in "${WORLD_SUITE}/changes" "${WORLD}/changes"; do
    if [[ -d "${directory}" ]]; then append_call "${directory}/${name}.calls" "${COMMAND}" "$@"; fi
  done
}

# Copies the script, and saves the name under which its calls are recorded: its digest, followed by its flags.
note_script() {
  local script="$1" note="$2"
  local digest directory argument flags=''
  digest=$(sha1sum <"${script}")
  digest="${digest%% *}"
  for directory in "${WORLD_SUITE}/changes" "${WORLD}/changes"; do
    if [[ -d "${directory}" && ! -e "${directory}/${digest}.sh" ]]; then
      cp -- "${script}" "${directory}/draft.$$.${RANDOM}.${digest}" && mv -- "${_}" "${directory}/${digest}.sh"
    fi
  done
  while IFS= read -rd '' argument; do
    if [[ "${argument}" =~ ^--[a-z-]+$ ]]; then flags+=".${argument}"; fi
  done <"/proc/${CLEAN}/cmdline"
  printf '%s\n' "${digest}${flags}" 1<>"${note}"
}
