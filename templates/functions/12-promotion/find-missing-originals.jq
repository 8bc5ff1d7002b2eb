# Reads the result of list-originals.jq, and the primaries' answers to list-original-commits.sql. Prints the time of
# the first original that was not found on each node, as {NODE_ID: TIME}.
input as $needed | ([input[].originals] | add) as $found
| $needed | with_entries(.key as $node
  | .value |= map(select($found[$node][.] | not))
  | select(.value != []) | .value |= min)
