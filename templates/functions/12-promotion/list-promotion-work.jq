# Lists what the promote script can work on now. Reads the result of read_etcd_database_state. Prints:
#   - each held node
#   - each quarantined instance on $host
#   - each node whose new primary still has to be prepared for writes
#   - each node whose new primary still has to be compared with a subscriber. The subscriber must have a
#     primary of its own by now, or must have been removed
. as {$instances, patroni: $keys}
| def has_primary: $keys["\(.)/leader"] | . and . != "plan-recovery-hold";
(.holds | keys[]), (.quarantine[] | select(.host == $host).id),
(.promotions | to_entries[] | select(.key | has_primary) | (.key / ":")[0] as $database
  | select((.value.is_promoted | not)
    or any(.value.peers | keys[] | "\($database):\(.)"; has_primary or (IN($instances[].scope) | not))).key)
