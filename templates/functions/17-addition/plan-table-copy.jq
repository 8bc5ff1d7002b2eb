# Plans which tables to copy to a rebuilt node whose subscription lacks some replication sets. The inputs
# are the nodes' replication metadata, and the list of what each node lacks. Prints nothing if no set is
# missing. Otherwise prints an object:
#   source, others       the rebuilt node's source node, and its other providers
#   subscription, sets   its subscription to the source node, and the sets that this subscription lacks
#   tables               the tables that belong only to those sets. Partitions are copied with their parent
input as {$metadata, $rebuilt} | $metadata[$rebuilt] as {$source, $subscriptions, $tables}
| [input[] | select(.kind == "subscription" and .node == $rebuilt and .provider == $source).set] as $sets
| select($sets != []) | $subscriptions[$source] as $subscription
| {$source, others: (($subscriptions | keys) - [$source]), subscription: $subscription.name, $sets,
  tables: [$metadata[$source] | .partitions as $partitions | .tables | to_entries[]
    | select($tables[.key] and ($partitions[.key] | not))
    | select(IN(.value[].set; $sets[]) and (IN(.value[].set; $subscription.sets[]) | not)).key]}
