# Summarizes the recovery's records in etcd for recover.sh. Reads the result of read_etcd_database_state, and prints
# eight fields, separated by semicolons:
#   1   the client hosts that have a quarantined instance
#   2   the retired hosts, which no machine will replace
#   3   the databases that are waiting to be restored
#   4   the held database nodes, whose promotion is blocked
#   5   whether the re-add script has to restore anything that a removed host had: yes, maybe or no
#   6   the ID of the latest recovery
#   7   the value of the key plan-recovery/incident, which says how far that recovery has come
#   8   HOST=STATE for each server whose backup timers have a recorded state: see save_timer_state
def includes_registered_host: any(.[]; IN($registered / "\n" | .[]));
# Whether the re-add script still has work to do for one database, to restore what removed hosts had.
def has_work: .lost_hosts[0] or .copied[0] or .closed[0] or .first_backups[0] or (.hosts | keys | includes_registered_host)
  or (.voters and ($servers / " " - .voters | includes_registered_host));

[([.quarantine[].host] - $servers / " " | unique), (.retired, .restore, .holds | keys),
  # Field 5: whether the re-add script has work left. A deleted database gives "maybe", because the operator
  # may still want to restore it from the spec that etcd has kept.
  [if any(.removed[]; has_work) or .restore != {} then "yes" elif any(.removed[]; .deleted) then "maybe" else "no" end],
  [.recovery], [.incident], [.["set-up"] | to_entries[] | "\(.key)=\(.value)"]]
| map(join(" ")) | join(";")
