# etcd raises a CORRUPT alarm when its members have different data. The alarm has the faulty member's ID in decimal,
# unless etcd cannot tell which member is faulty.

# Prints the ID of a server's etcd member in decimal, as it appears in an alarm.
get_decimal_member_id() {
  local host="$1"
  local id
  id=$(get_etcd_members | awk -v name="${host}" '$4 == name "" { print $1 }')
  [[ -n "${id}" ]] && printf '%u\n' "0x${id}"
}

# Succeeds if the output of "etcdctl alarm list" has a CORRUPT alarm that may be about the given member. If the member's
# ID is unknown (empty), any CORRUPT alarm counts.
may_member_be_corrupt() {
  local member="$1" alarms="$2"
  local alarm
  while IFS= read -r alarm; do
    if [[ "${alarm}" != *CORRUPT* ]]; then continue; fi
    if [[ -z "${member}" || ! "${alarm}" =~ memberID:([1-9][0-9]*) || "${BASH_REMATCH[1]}" == "${member}" ]]; then
      return 0
    fi
  done <<<"${alarms}"
  return 1
}
