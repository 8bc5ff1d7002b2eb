# Reads SQL from standard input, and prints it with its parameters filled in. As in psql, each argument NAME=VALUE
# replaces :'NAME' with a string literal.
substitute_sql_parameters() {
  local sql variable value quote="'"
  IFS= read -rd '' sql || true
  for variable in "$@"; do
    value="${variable#*=}"
    value="${value//"${quote}"/"${quote}${quote}"}"
    sql="${sql//":${quote}${variable%%=*}${quote}"/"${quote}${value}${quote}"}"
  done
  printf '%s' "${sql}"
}
