# Reads a database and then the profiles of its nodes. Prints ready, or what complete_node has to wait for.
input as $database | input as {$profiles, $rebuilt}
| ([$database.spec.nodes[].name] - ($profiles | keys)) as $silent
| if $silent != [] then "no primary of \($silent | join(", ")) answers"
  elif $profiles[$rebuilt].syncing != [] then "copying \($profiles[$rebuilt].syncing[0])"
  else "ready" end
