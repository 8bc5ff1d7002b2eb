# Lists the work that the promote script can do now. Reads the result of read_etcd_database_state. Prints the
# held nodes, and the quarantined instances on $host. Also prints a node with an unfinished promotion in two
# cases:
#   - the new primary still has to be prepared for writes
#   - a subscriber still has to be compared with the new primary, and now has a primary itself or has been removed
. as {$instances, patroni: $keys}
| def has_primary: $keys["\(.)/leader"] | . and . != "plan-recovery-hold";
(.holds | keys[]), (.quarantine[] | select(.host == $host).id),
(.promotions | to_entries[] | select(.key | has_primary) | (.key / ":")[0] as $database
  | select((.value.is_promoted | not)
    or any(.value.peers | keys[] | "\($database):\(.)"; has_primary or (IN($instances[].scope) | not))).key)
