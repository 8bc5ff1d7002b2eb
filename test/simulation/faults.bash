# shellcheck shell=bash
# The simulation's faults. Each runs inside a script, just before one of its changes.

# inject KIND TARGET SECONDS strikes the target or, if that is impossible, another host.
# WORLD/injected lists the faults that took effect.
inject() {
  local kind="$1" target="$2" seconds="$3"
  for target in "${target}" "${HOSTS[@]}" ''; do
    [[ -n "${target}" ]] || return 0
    if can_strike "${kind}" "${target}"; then break; fi
  done
  if [[ "${kind}" == reboot && "${target}" == "${WORLD_HOST}" ]]; then kind=power-cut; fi
  printf '%s %s before: %s\n' "${kind}" "${target}" "$(<"${WORLD}/interrupted-call")" >>"${WORLD}/injected"
  case "${kind}" in
    failed-task) put failing-job yes ;;
    interrupt)
      kill -INT -1
      exit 130
      ;;
    reboot) rebooted "${target}" ;;
    stall) stall_member "${target}" "${seconds}" ;;
    return)
      switched_on "${target}"
      tick 10
      write_to_clusters
      ;;
    *) kill_script ;;
  esac
}

can_strike() {
  local kind="$1" host="$2"
  case "${kind}" in
    reboot) is "host/${host}/power" on ;;
    stall) runs_etcd "${host}" ;;
    return) may_return "${host}" ;;
    *) [[ "${host}" == "${WORLD_HOST}" ]] ;;
  esac
}
