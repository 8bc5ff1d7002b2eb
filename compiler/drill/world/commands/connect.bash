# shellcheck shell=bash
# Stands in for bash's /dev/tcp. The address is in the command, or in its last two arguments.

is_mutation() { false; }

respond() {
  if [[ "${*: -1}" == 0 ]]; then # it only asks why a name has no address
    printf 'bash: %s: Name or service not known\n' "${*: -2:1}" >&2
    return 1
  fi
  load cluster
  if [[ "$*" =~ /dev/tcp/([0-9a-z.:-]+)/([0-9]+) ]]; then
    connect "${BASH_REMATCH[1]}:${BASH_REMATCH[2]}"
  else
    connect "${*: -2:1}:${*: -1}"
  fi
  case "${LISTENER}" in
    unreachable) return 124 ;;
    closed)
      printf 'bash: connect: Connection refused\n' >&2
      return 1
      ;;
    # On a lossy link the first packet is lost, and TCP resends it after a second, so a shorter timeout expires.
    *) if is "host/${AT}/lossy" yes && [[ "${LIMIT}" == 0.* ]]; then return 124; fi ;;
  esac
}
