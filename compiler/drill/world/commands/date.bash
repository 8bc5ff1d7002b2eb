# shellcheck shell=bash
# Simulates date, which reads the simulated clock.

is_mutation() { false; }

respond() {
  if [[ " $*" =~ \ (-u?d|-r|--date|--reference) ]]; then exec date "$@"; fi
  if [[ "$*" == +%s ]]; then printf '%s\n' "${CLOCK}"; else exec date -d "@${CLOCK}" "$@"; fi
}
