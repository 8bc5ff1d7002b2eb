# shellcheck shell=bash

# Calls a guard, unless it is the disabled one. A `die` records itself and every guard that led to it.
call_guard() {
  local guard_stack="${guard_stack:-} $1" guard_files='@OUTSIDE@' disabled_guard=''
  if [[ -e /world ]]; then
    # shellcheck source=/dev/null
    source /world
    guard_files="${WORLD:?}"
  fi
  if [[ -w "${guard_files}.guards" ]]; then
    read -r disabled_guard <"${guard_files}.disabled"
    if [[ "$1" == "${disabled_guard}" ]]; then return 0; fi
    if [[ "$2" == 'die' ]]; then echo "${guard_stack}" >>"${guard_files}.guards"; fi
  fi
  "${@:2}"
}
