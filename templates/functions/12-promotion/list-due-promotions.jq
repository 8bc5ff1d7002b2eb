# Reads the records of promotions, the instances and Patroni's keys. Prints the nodes that are not held, and that are not
# open yet or have a peer which has a primary or has been removed.
input as $records | input as $instances | input as $keys
| def has_primary: $keys["\(.)/leader"] | . and . != $hold;
  $records | to_entries[] | select(.key | has_primary) | (.key / ":")[0] as $database
| select((.value.is_promoted | not)
    or any(.value.peers | keys[] | "\($database):\(.)"; has_primary or (IN($instances[].scope) | not))).key
