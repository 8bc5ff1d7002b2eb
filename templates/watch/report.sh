# Collecting and printing the results of watch.sh.

# Ends watch.sh with the Nagios status UNKNOWN, and prints the reason.
exit_unknown() {
  local message="$1"
  echo "UNKNOWN: ${message}"
  exit "${UNKNOWN}"
}

# Adds a message to watch.sh's status line, under a Nagios status such as OK or WARNING.
add_check_result() {
  local status="$1" message="$2"
  MESSAGES[status]+="${message}; "
}

# Adds a Prometheus sample. Callers omit a value that could not be determined, so that it cannot be mistaken for 0.
# Samples are grouped by metric, because the text format requires all samples of a metric to be adjacent.
add_metric() {
  local name="plan_$1" value="$2" help="$3" labels="${4:-}"
  if [[ -z "${SAMPLES_OF["${name}"]:-}" ]]; then
    METRIC_NAMES+=("${name}")
    SAMPLES_OF["${name}"]="# HELP ${name} ${help}"$'\n'"# TYPE ${name} gauge"
  fi
  SAMPLES_OF["${name}"]+=$'\n'"${name}{cluster=\"${CLUSTER}\",host=\"${HOST}\"${labels:+,${labels}}} ${value}"
}

# Adds a metric that is 1 if `value` equals `expected`. Otherwise the metric is 0, and a warning is added too.
add_boolean_metric() {
  local metric="$1" value="$2" expected="$3" help="$4" warning="$5"
  if [[ "${value}" == "${expected}" ]]; then
    add_metric "${metric}" 1 "${help}"
  else
    add_metric "${metric}" 0 "${help}"
    add_check_result "${WARNING}" "${warning}"
  fi
}

print_metrics() {
  local name
  add_metric watch_timestamp_seconds "${NOW}" 'When watch.sh last ran.'
  add_metric watch_success "$((${#MESSAGES[UNKNOWN]} == 0))" 'Whether every check was conclusive.'
  for name in "${METRIC_NAMES[@]}"; do printf '%s\n' "${SAMPLES_OF["${name}"]}"; done
}

# Prints the results, worst first, and exits with the worst status.
print_status_line() {
  local status worst='' summary=''
  local -a names=(OK WARNING CRITICAL UNKNOWN)
  for status in "${CRITICAL}" "${UNKNOWN}" "${WARNING}" "${OK}"; do
    if [[ -n "${MESSAGES[status]}" ]]; then
      worst="${worst:-${status}}"
      summary+="${MESSAGES[status]}"
    fi
  done
  summary="${summary//|/?}" # a pipe would start the performance data
  echo "${names[worst]}: ${summary%; } |${PERFORMANCE_DATA}"
  exit "${worst}"
}

# Prints a number with its noun, such as "1 day" or "3 days".
format_count() {
  local count="$1" noun="$2"
  if ((count == 1)); then
    echo "1 ${noun}"
  else
    echo "${count} ${noun}s"
  fi
}
