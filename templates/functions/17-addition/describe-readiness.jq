# Prints "ready" if every node's primary has answered and the rebuilt node has finished copying its tables. Otherwise
# prints what is still missing. Reads the API's description of the database, and then its nodes' replication metadata.
# $rejections is the output of list_rejections.
input as $database | input as {$metadata, $rebuilt}
| ([$database.spec.nodes[].name] - ($metadata | keys)) as $silent
| [$database.instances[]? | select(IN(.node_name; $silent[])).id as $id
  | ($rejections / "\n")[] | select(startswith("\($id) "))] as $reasons
| if $reasons != [] then $reasons | join("; ")
  elif $silent != [] then "no primary of \($silent | join(", ")) answers"
  elif $metadata[$rebuilt].syncing != [] then
    $metadata[$rebuilt] | ["copying \(.syncing[0])", "\(.copied_mb | values) MB so far"] | join(", ")
  else "ready" end
