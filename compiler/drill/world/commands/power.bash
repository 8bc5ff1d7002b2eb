# shellcheck shell=bash
# Simulates the program that an operator gives to remote.sh --power. A destroyed host's empty machine is already in place.

is_mutation() { false; }

respond() {
  local verb="$1" host="$2"
  load_model
  case "${verb}" in
    off) switched_off "${host}" ;;
    on | new) switched_on "${host}" && tick 20 ;;
    *) unsupported "$*" ;;
  esac
}
