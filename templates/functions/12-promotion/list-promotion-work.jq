# Lists the work that the promote script can do now. Reads the result of read_etcd_database_state, and prints the held
# nodes, the quarantined instances on $host, and the nodes with an unfinished promotion that can proceed. A promotion
# can proceed in two cases. Either the new primary still has to be prepared for writes, or another node that still has
# to be compared with it now has a primary or has been removed.
. as {$instances, patroni: $keys}
| def has_primary: $keys["\(.)/leader"] | . and . != "plan-recovery-hold";
(.holds | keys[]), (.quarantine[] | select(.host == $host).id),
(.promotions | to_entries[] | select(.key | has_primary) | (.key / ":")[0] as $database
  | select((.value.is_promoted | not)
    or any(.value.peers | keys[] | "\($database):\(.)"; has_primary or (IN($instances[].scope) | not))).key)
