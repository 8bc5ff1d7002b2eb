# Makes sure that a copied node is still recognized as rebuilt later on. Reads the nodes' replication metadata and the
# baseline (that metadata as of the last backup). If the copied node has no entry in the baseline, prints the baseline
# with a placeholder whose Postgres system identifier matches no node. The node that it was copied from gets an entry
# too, because a baseline is ignored unless some node's system identifier matches.
.metadata[.rebuilt].source as $source | select($source and .saved_metadata[.rebuilt] == null)
| {($source): (.metadata[$source] | {system})} + .saved_metadata + {(.rebuilt): {system: "unknown"}}
