# Prints the metadata to save for a database: the replication sets, sequences and objects that each node should get if
# it is ever rebuilt. Reads the nodes' current and previously saved metadata, and then the list of what each node lacks.
# Prints nothing while a rebuilt node is incomplete, so that its incomplete state is not saved.
# A removed node keeps its saved entry, and the subscriptions to it with their options, so that it can be rebuilt.
# If an object has changed on the surviving nodes, the removed node's entry gets the new definition too.
# Otherwise the old definition would later be mistaken for an object that only the removed node had.
input as {$metadata, $saved_metadata} | input as $drift
| [$metadata | to_entries[] | select($saved_metadata[.key])
  | .value.system == $saved_metadata[.key].system] as $are_same
| if $are_same | any then $saved_metadata else {} end
| select(. == {} or ($are_same | all) or ($drift | any(.is_of_rebuilt) | not))
| ([to_entries[] as {$key, value: $before} | $metadata[$key] | select(.system == $before.system)
  | .objects // {} | with_entries(select(.value != $before.objects[.key]))] | add // {}) as $changed
| map_values(if .objects then .objects |= with_entries(.value = ($changed[.key] // .value)) else . end)
| reduce ($metadata | to_entries[]) as {$key, $value} (.;
  .[$key] = $value + {subscriptions: (.[$key].subscriptions + $value.subscriptions),
    extras: ($value.extras
      + [.[$key].extras[]? | select(.provider and $value.subscriptions[.provider] == null)])})
