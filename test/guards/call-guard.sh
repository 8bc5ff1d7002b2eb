# shellcheck shell=bash

# Calls a guard, unless it is the disabled one. A `die` records itself and every guard that led to it.
call_guard() {
  local guard_stack="${guard_stack:-} $1" disabled_guard
  if [[ -e /world ]]; then
    # shellcheck source=/dev/null
    source /world
    read -r disabled_guard <"${WORLD:?}.disabled"
    if [[ "$1" == "${disabled_guard}" ]]; then return 0; fi
    if [[ "$2" == 'die' ]]; then echo "${guard_stack}" >>"${WORLD}.guards"; fi
  fi
  "${@:2}"
}
