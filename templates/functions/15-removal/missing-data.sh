# Decides whether the instances whose data is missing on this host may be dropped.
#
# Problem: a disk that is only unmounted, as after a power cut, looks the same as one that is lost. This host has
# survived, so that disk may have commits that no other node has.
# Rule: instances without data are dropped only if this recovery began on a new machine, or if --data-lost names their
# database.

# Exits if only some of this host's instances of a database have lost their data. Removing a host from a database drops
# all of its instances there, which would include the intact ones.
require_all_instances_lost() {
  local database="$1" lost="$2"
  local directory="${SHARED_SCRATCH}/databases/${database}"
  local intact
  if [[ -z "${lost}" ]]; then return 0; fi
  intact=$(jq -r --arg host "${HOST}" --arg lost "${lost}" \
    '[.instances[]? | select(.host_id == $host).id] - $lost / "\n" | join(", ")' "${directory}/database.json")
  if [[ -n "${intact}" ]]; then
    die 78 "the data of ${lost} is missing on ${HOST}, but the data of ${intact} is still there" \
      'mount the missing disk, then run this script again'
  fi
}

# Exits unless the missing data of a database is known to be lost for good. The operator confirms that with --data-lost.
# A new machine needs no confirmation during its recovery. Afterwards it does, because it has data to lose.
require_data_lost_for_good() {
  local database="$1"
  if has_recorded_step new-machine && ! is_recovery_in_state finished; then return 0; fi
  if is_listed "${database}" "${OPTIONS['--data-lost']:-}"; then return 0; fi
  die 78 "the data of ${database} is missing on ${HOST}, and its disk may only be unmounted" \
    "mount the disk, and run this script again. Only if the data is lost for good, add --data-lost ${database}"
}
