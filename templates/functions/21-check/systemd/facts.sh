# Prints a fact for the restore plan, as JSON: whether the Control Plane's configuration has to come from the backup.
describe_config_file_source() {
  local lacks_config='false'
  if is_config_from_backup "${CREDENTIALS_DIR}"; then lacks_config='true'; fi
  echo "{\"orchestrator\": {\"lacksConfig\": ${lacks_config}}}"
}
