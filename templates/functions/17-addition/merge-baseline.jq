# Reads profiles and their gaps, and prints the new baseline, or nothing while a node that the old one knows has been
# rebuilt and is not complete. What is recorded about a node that is away, and the subscriptions to it, are kept.
input as {$profiles, $baseline} | input as $gaps
| [$profiles | to_entries[] | select($baseline[.key]) | .value.system == $baseline[.key].system] as $are_same
| if $are_same | any then $baseline else {} end
| select(. == {} or ($are_same | all) or ($gaps | any(.is_of_rebuilt) | not))
| reduce ($profiles | to_entries[]) as {$key, $value} (.;
  .[$key] = $value + {subscriptions: (.[$key].subscriptions + $value.subscriptions)})
