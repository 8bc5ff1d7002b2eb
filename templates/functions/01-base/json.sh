# Prints a line of JSON: an object with a string for each argument, which has the form NAME=VALUE. The JSON is built by
# hand, because starting jq would take longer than writing that line to disk.
format_json_object() {
  local field value pairs=''
  for field in "$@"; do
    value="${field#*=}"
    value="${value//\\/\\\\}"
    value="${value//\"/\\\"}"
    pairs+=",\"${field%%=*}\":\"${value//[[:cntrl:]]/ }\""
  done
  printf '{%s}\n' "${pairs#,}"
}
