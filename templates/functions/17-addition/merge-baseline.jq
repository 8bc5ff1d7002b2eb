# Reads profiles and their gaps, and prints the new baseline, or nothing while a node that the old one knows has been
# rebuilt and is not complete. What is recorded about a node that is away, and the subscriptions to it, are kept,
# except for objects that the others have changed since: their old records were all that showed that.
input as {$profiles, $baseline} | input as $gaps
| [$profiles | to_entries[] | select($baseline[.key]) | .value.system == $baseline[.key].system] as $are_same
| if $are_same | any then $baseline else {} end
| select(. == {} or ($are_same | all) or ($gaps | any(.is_of_rebuilt) | not))
| ([to_entries[] as {$key, value: $before} | $profiles[$key] | select(.system == $before.system)
  | .objects // {} | with_entries(select(.value != $before.objects[.key]))] | add // {}) as $changed
| map_values(if .objects then .objects |= with_entries(.value = ($changed[.key] // .value)) else . end)
| reduce ($profiles | to_entries[]) as {$key, $value} (.;
  .[$key] = $value + {subscriptions: (.[$key].subscriptions + $value.subscriptions)})
