# Summarizes the recovery's records in etcd for recover.sh. Reads the result of read_etcd_database_state, and prints
# five fields, separated by semicolons:
#   1   the held database nodes, whose promotion is blocked
#   2   the hosts on which a Patroni seems to run
#   3   the ID of the latest recovery
#   4   the value of the key plan-recovery/incident, which says how far that recovery has come
#   5   HOST=STATE for each server whose backup timers have a recorded state: see save_timer_state
.patroni as $keys
| [(.holds | keys), ([.instances[] | select($keys["\(.scope)/members/\(.id)"]).host] | unique), [.recovery], [.incident],
  [.["set-up"] | to_entries[] | "\(.key)=\(.value)"]]
| map(join(" ")) | join(";")
