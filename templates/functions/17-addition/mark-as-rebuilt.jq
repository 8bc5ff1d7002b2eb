# A node counts as rebuilt if its Postgres system identifier differs from the one in the metadata that the last backup
# saved. If a copied node has no saved entry, this prints the saved metadata with a placeholder for it, whose identifier
# matches no node. Its source node gets an entry too, because saved metadata is ignored unless the identifier of at
# least one node matches.
.metadata[.rebuilt].source as $source | select($source and .saved_metadata[.rebuilt] == null)
| {($source): (.metadata[$source] | {system})} + .saved_metadata + {(.rebuilt): {system: "unknown"}}
