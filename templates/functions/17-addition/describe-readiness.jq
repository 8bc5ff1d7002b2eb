# Reads a database and then the profiles of its nodes. Prints ready, or what complete_node has to wait for.
input as $database | input as {$profiles, $rebuilt}
| ([$database.spec.nodes[].name] - ($profiles | keys)) as $silent
| if $silent != [] then "no primary of \($silent | join(", ")) answers"
  elif $profiles[$rebuilt].syncing != [] then
    $profiles[$rebuilt] | ["copying \(.syncing[0])", "\(.copied_mb | values) MB so far"] | join(", ")
  else "ready" end
