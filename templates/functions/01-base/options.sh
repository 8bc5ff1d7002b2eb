# Parses the command line into OPTIONS. OPTION_SYNTAX maps each valid flag to the name of its value, such as FILE.
parse_options() {
  local flag
  while (($# > 0)); do
    flag="$1"
    if [[ "${flag}" == '--help' ]]; then
      sed -n '2,/^$/s/^# \{0,1\}//p' -- "${SELF}"
      exit 0
    elif ! is_one_of "${flag}" "${!OPTION_SYNTAX[@]}"; then
      die 64 "unknown option $1" "see bash ${SELF##*/} --help"
    elif [[ -z "${OPTION_SYNTAX["${flag}"]}" ]]; then
      OPTIONS["${flag}"]='yes'
      shift
    else
      set_option "${flag}" "${2:-}"
      shift 2
    fi
  done
  WAIT_FACTOR="${OPTIONS['--wait-factor']:-1}"
}

# Validates the value of a command-line option, and stores it in OPTIONS.
set_option() {
  local flag="$1" value="$2"
  local placeholder="${OPTION_SYNTAX["${flag}"]}" pattern='.'
  local fix="use ${flag} ${placeholder}"
  if [[ -z "${value}" || "${value}" == --* ]]; then die 64 "${flag} needs a value" "${fix}"; fi
  case "${placeholder}" in
    *FILE | DIRECTORY) # made absolute, because the script changes its working directory
      if [[ "${value}" != /* && "${value}" != '-' ]]; then value="${PWD%/}/${value}"; fi
      ;;
    *,*) # a list, which may also be given by repeating the flag
      pattern='^[A-Za-z0-9._,-]+$'
      if [[ "${placeholder}" == *=* ]]; then pattern='^([A-Za-z0-9._-]+=[A-Za-z0-9.:-]+(,|$))+$'; fi
      value="${OPTIONS["${flag}"]:+${OPTIONS["${flag}"]},}${value}"
      ;;
    ADDRESS) pattern='^[A-Za-z0-9.:-]+$' ;;
    REPAIR) pattern='^[0-9]{8}-[0-9]{6}$' ;;
    FACTOR) pattern='^[1-9][0-9]{0,3}$' fix="use ${flag} with a whole number from 1 to 9999" ;;
    N) pattern='^[1-9][0-9]*$' ;;
    *) ;;
  esac
  if [[ ! "${value}" =~ ${pattern} ]]; then
    die 64 "invalid value for ${flag}: ${value}" "${fix}"
  fi
  OPTIONS["${flag}"]="${value}"
}

# Prints each flag in the arguments that is also on this script's command line, with its value. One word per line.
list_given_options() {
  local flag
  for flag in "$@"; do
    if [[ -z "${OPTIONS["${flag}"]:-}" ]]; then continue; fi
    echo "${flag}"
    if [[ -n "${OPTION_SYNTAX["${flag}"]:-}" ]]; then echo "${OPTIONS["${flag}"]}"; fi
  done
}

# Succeeds if this script is a child script: a parent script runs it as a step, under the parent's lock.
is_step_of_another_script() { [[ -n "${PLAN_LOCK_FD:-}" ]]; }
