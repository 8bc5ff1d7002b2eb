# Lists the work that the promote script can do now. Reads the result of read_etcd_database_state, and prints the held
# nodes, the quarantined instances on $host, and the nodes whose unfinished promotion can continue. A promotion can
# continue if the new primary still has to be prepared for writes. It can also continue if a subscriber that has not
# been compared with the new primary yet now has a primary of its own, or has been removed from the database.
. as {$instances, patroni: $keys}
| def has_primary: $keys["\(.)/leader"] | . and . != "plan-recovery-hold";
(.holds | keys[]), (.quarantine[] | select(.host == $host).id),
(.promotions | to_entries[] | select(.key | has_primary) | (.key / ":")[0] as $database
  | select((.value.is_promoted | not)
    or any(.value.peers | keys[] | "\($database):\(.)"; has_primary or (IN($instances[].scope) | not))).key)
