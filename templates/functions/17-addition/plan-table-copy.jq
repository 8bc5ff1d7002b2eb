# Reads profiles and then their gaps. If the rebuilt node does not subscribe to a set of its source yet, prints:
#   source, others       its providers
#   subscription, sets   the subscription to the source, and what it lacks
#   tables               those that only these sets replicate. Partitions are copied with their parent
input as {$profiles, $rebuilt} | $profiles[$rebuilt] as {$source, $subscriptions, $tables}
| [input[] | select(.kind == "subscription" and .node == $rebuilt and .provider == $source).set] as $sets
| select($sets != []) | $subscriptions[$source] as $subscription
| {$source, others: (($subscriptions | keys) - [$source]), subscription: $subscription.name, $sets,
  tables: [$profiles[$source] | .partitions as $partitions | .tables | to_entries[]
    | select($tables[.key] and ($partitions[.key] | not))
    | select(IN(.value[].set; $sets[]) and (IN(.value[].set; $subscription.sets[]) | not)).key]}
