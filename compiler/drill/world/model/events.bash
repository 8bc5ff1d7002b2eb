# shellcheck shell=bash
# Simulates the passing of time. WORLD/pending has a file for each scheduled event, with the seconds until it is due.

# event SECONDS NAME TARGET schedules an event, unless it is scheduled already.
event() {
  local file="${WORLD}/pending/$2@${3:-}"
  if [[ ! -e "${file}" ]]; then printf '%s\n' "$1" >"${file}"; fi
}

# cancel_events TARGET NAME...
cancel_events() {
  local target="$1" kind
  for kind in "${@:2}"; do
    if [[ -e "${WORLD}/pending/${kind}@${target}" ]]; then rm -- "${WORLD}/pending/${kind}@${target}"; fi
  done
}

# Lets SECONDS pass, and runs the events that become due, in order.
tick() {
  local remaining="${1:-1}" step file left
  local -a due
  while ((remaining > 0)); do
    step="${remaining}" due=()
    for file in "${WORLD}"/pending/*; do
      read -r left <"${file}"
      if ((left < step)); then step="${left}"; fi
    done
    advance_clock "${step}"
    remaining=$((remaining - step))
    for file in "${WORLD}"/pending/*; do
      read -r left <"${file}"
      if ((left > step)); then printf '%s\n' "$((left - step))" >"${file}"; else due+=("${file}"); fi
    done
    if ((${#due[@]} > 0)); then rm -- "${due[@]}"; fi
    for file in "${due[@]##*/}"; do run_event "${file%%@*}" "${file#*@}"; done
    run_patroni
  done
  retry_rejected_tasks
}

run_event() {
  local kind="$1" target="$2"
  case "${kind}" in
    api-up) put "host/${target}/api" up ;;
    stale) put "host/${target}/seen" "$((CLOCK - 90))" ;;
    resume) resume_member "${target}" ;;
    container-start) start_container "${target}" ;;
    container-gone) stop_container "${target}" ;;
    swarm) advance_swarm_state "${target}" ;;
    swarm-election) elect_swarm_leader ;;
    unit-start) start_unit "${target}" || true ;;
    unit-gone) stop_unit "${target}" ;;
    lease) expire_lease "${target}" ;;
    job) advance_job "${target}" ;;
    record-gone) remove_host_from_etcd "${target}" && remove_host_record "${target}" ;;
    *) unsupported "event ${kind}" ;;
  esac
}

# Lets time pass until no event is left.
settle_events() {
  local round left
  local -a pending
  retry_rejected_tasks
  for ((round = 0; round < 100; round++)); do
    pending=("${WORLD}"/pending/*)
    if ((${#pending[@]} == 0)); then return 0; fi
    read -r left <"${pending[0]}"
    tick "${left}"
  done
  unsupported "the world does not settle: ${pending[*]##*/}"
}

# next_number VARIABLE COUNTER
next_number() {
  local counted
  take counted "$2" 0
  put "$2" "$((counted + 1))"
  printf -v "$1" '%s' "$((counted + 1))"
}
