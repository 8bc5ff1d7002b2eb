# Marks a newly copied node as rebuilt, and prints the nodes' updated saved metadata. Prints nothing if the
# node already has saved metadata. A node counts as rebuilt if its Postgres system identifier differs from
# the saved one, so this saves the identifier "unknown" for it. It also saves the source node's real
# identifier, because the scripts ignore saved metadata unless at least one node's identifier matches.
.metadata[.rebuilt].source as $source | select($source and .saved_metadata[.rebuilt] == null)
| {($source): (.metadata[$source] | {system})} + .saved_metadata + {(.rebuilt): {system: "unknown"}}
