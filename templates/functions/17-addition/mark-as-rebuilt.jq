# Adds a placeholder for a newly copied node to the nodes' saved metadata. Prints nothing if that node has an entry. A
# node counts as rebuilt if its Postgres system identifier differs from the saved one. So the placeholder gets the
# identifier "unknown". The source node gets an entry with its real identifier, because saved metadata is ignored unless
# at least one node's identifier matches.
.metadata[.rebuilt].source as $source | select($source and .saved_metadata[.rebuilt] == null)
| {($source): (.metadata[$source] | {system})} + .saved_metadata + {(.rebuilt): {system: "unknown"}}
