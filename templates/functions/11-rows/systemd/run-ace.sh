# Runs ACE in a directory.
run_ace() (
  local directory="$2" arguments=("${@:3}")
  cd -- "${directory}" || return
  # Irreversible: ace ... (inserts the rows that a surviving node has missed)
  run with_timeout "${DEADLINE_TRANSFER}" 'ace' "${arguments[@]}"
)
