# Prints the nodes' saved metadata with a placeholder for a newly copied node, unless that node already has an entry. A
# node counts as rebuilt if its Postgres system identifier differs from the saved one. So the placeholder gets the
# identifier "unknown". The source node gets an entry with its real identifier, because saved metadata is ignored unless
# at least one node's identifier matches.
.metadata[.rebuilt].source as $source | select($source and .saved_metadata[.rebuilt] == null)
| {($source): (.metadata[$source] | {system})} + .saved_metadata + {(.rebuilt): {system: "unknown"}}
