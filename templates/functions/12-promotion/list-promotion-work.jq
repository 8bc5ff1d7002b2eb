# Reads the result of read_records. Prints the holds, the quarantined instances on $host, and the promoted nodes that are
# not open yet, or have a peer which has a primary or has been removed.
. as {$instances, patroni: $keys}
| def has_primary: $keys["\(.)/leader"] | . and . != "plan-recovery-hold";
(.holds | keys[]), (.quarantine[] | select(.host == $host).id),
(.promotions | to_entries[] | select(.key | has_primary) | (.key / ":")[0] as $database
  | select((.value.is_promoted | not)
    or any(.value.peers | keys[] | "\($database):\(.)"; has_primary or (IN($instances[].scope) | not))).key)
