# Prints ready if every node's primary has answered and the rebuilt node has finished copying its tables, or else
# what is still awaited. Reads a database, and then the replication metadata of its nodes.
input as $database | input as {$profiles, $rebuilt}
| ([$database.spec.nodes[].name] - ($profiles | keys)) as $silent
| if $silent != [] then "no primary of \($silent | join(", ")) answers"
  elif $profiles[$rebuilt].syncing != [] then
    $profiles[$rebuilt] | ["copying \(.syncing[0])", "\(.copied_mb | values) MB so far"] | join(", ")
  else "ready" end
