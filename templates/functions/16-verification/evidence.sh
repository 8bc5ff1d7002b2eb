# Collects the answers of a database's instances. A connection costs more than a query, so each instance gets all the
# questions of a round in one session.

# Adds a question to the next round. The answer is filed under the instance that it is about, and is null until it arrives.
# Without SQL, it stays null.
add_question() {
  local database="$1" instance="$2" subject="$3" sql="$4" about="${5:-$2}"
  local label="answer ${about} ${subject}"
  printf '{"%s": {"%s": null}}\n' "${about}" "${subject}" >>"${SCRATCH}/evidence-${database}/answers"
  if [[ -z "${sql}" ]]; then return 0; fi
  printf '%s\0' "${sql}" "\\echo ${label} :ERROR" >>"${SCRATCH}/evidence-${database}/${instance}.questions"
}

# Asks the instances side by side, and prints all the evidence so far.
ask_questions() (
  local database="$1" database_name="$2"
  local directory="${SCRATCH}/evidence-${database}" file
  shopt -s nullglob
  for file in "${directory}"/*.questions; do
    ask_in_session "${database}" "${database_name}" "${file}" >"${file%.*}.answers" &
  done
  wait
  read_answers /dev/null "${directory}"/*.answers >>"${directory}/answers"
  rm -f -- "${directory}"/*.*
  get_evidence "${database}"
)

get_evidence() {
  local database="$1"
  jq_merge_evidence -sc "${SCRATCH}/evidence-${database}/answers"
}

ask_in_session() {
  local database="$1" database_name="$2" file="$3"
  local instance="${file##*/}" error_file="${file%.*}.error"
  local -a session_queries
  instance="${instance%.*}"
  mapfile -d '' session_queries <"${file}"
  query_seconds=60 query_instance "${database}" "${instance}" "${database_name}" "${session_queries[@]}" \
    2>"${error_file}" </dev/null || echo "exit status $?" >>"${error_file}"
  if [[ -s "${error_file}" ]]; then debug "could not query ${instance}: $(<"${error_file}")"; fi
}

# In psql's output, "answer INSTANCE SUBJECT HAS_FAILED" follows each result. Prints {INSTANCE: {SUBJECT: RESULT}} for each.
# As raw input, jq would garble characters in long lines.
read_answers() {
  awk 'FNR == 1 { result = "" }
    /^answer .* false$/ && result ~ /^([[{"0-9]|true$|false$)/ { print "{\"" $2 "\": {\"" $3 "\": " result "}}" }
    { result = $0 }' "$@"
}
