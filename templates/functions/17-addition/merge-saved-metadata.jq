# Prints a database's new baseline: the replication sets, sequences and objects that each node should get if it is ever
# rebuilt. Reads the nodes' current metadata with the old baseline, and then the list of what each node lacks.
# Prints nothing while a node in the old baseline has been rebuilt but is still incomplete, because its incomplete state
# would become the expected state.
# The entry of a node that is currently absent is kept for its rebuild, and so are the subscriptions to that node. If an
# object has changed on the surviving nodes, the absent node's entry gets the new definition too: once the survivors'
# old entries are overwritten, nothing else would show that the change was deliberate.
input as {$metadata, $saved_metadata} | input as $drift
| [$metadata | to_entries[] | select($saved_metadata[.key]) | .value.system == $saved_metadata[.key].system] as $are_same
| if $are_same | any then $saved_metadata else {} end
| select(. == {} or ($are_same | all) or ($drift | any(.is_of_rebuilt) | not))
| ([to_entries[] as {$key, value: $before} | $metadata[$key] | select(.system == $before.system)
  | .objects // {} | with_entries(select(.value != $before.objects[.key]))] | add // {}) as $changed
| map_values(if .objects then .objects |= with_entries(.value = ($changed[.key] // .value)) else . end)
| reduce ($metadata | to_entries[]) as {$key, $value} (.;
  .[$key] = $value + {subscriptions: (.[$key].subscriptions + $value.subscriptions)})
