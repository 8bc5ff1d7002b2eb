# Reads the profiles and the baseline. If the copied node has no entry in the baseline, prints the baseline with a
# placeholder whose system identifier matches no node, so that the node keeps counting as rebuilt. The node's source
# gets an entry too, because a baseline is ignored unless some node's system identifier matches it.
.profiles[.rebuilt].source as $source | select($source and .baseline[.rebuilt] == null)
| {($source): (.profiles[$source] | {system})} + .baseline + {(.rebuilt): {system: "unknown"}}
