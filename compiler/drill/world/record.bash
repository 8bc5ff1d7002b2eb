# shellcheck shell=bash
# Records each change next to a copy of the script that makes it, for test/changes/check.ts. The suite keeps the records
# of all its worlds, and a world that has a directory for them also keeps its own.

record_change() {
  local script="/proc/${CLEAN:-}/fd/255" note="/tmp/script-${CLEAN:-}" directory name former address
  # Every script exports its process ID as CLEAN, and bash keeps the script open as descriptor 255.
  if [[ ! -d "${WORLD_SUITE}/changes" || ! -f "${script}" || -e "${WORLD}.unrecorded" ]]; then return 0; fi
  if [[ ! -s "${note}" ]]; then note_script "${script}" "${note}"; fi
  read -r name <"${note}"
  # The lists have the inventory's addresses.
  if [[ -e "${STATE_DIR}/moves" ]]; then
    while read -r former address; do set -- "${@//"${address}"/${former}}"; done <"${STATE_DIR}/moves"
  fi
  for directory in "${WORLD_SUITE}/changes" "${WORLD}/changes"; do
    if [[ -d "${directory}" ]]; then append_call "${directory}/${name}.calls" "${COMMAND}" "$@"; fi
  done
}

# Copies the script, and notes the name of its records: its digest, and the flags that it was given.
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
