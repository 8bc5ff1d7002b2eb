# Reads profiles, and prints a baseline in which the rebuilt node has an entry, or nothing if it has one. A baseline
# counts only if some node comes from it, so the source gets an entry too.
.profiles[.rebuilt].source as $source | select($source and .baseline[.rebuilt] == null)
| {($source): (.profiles[$source] | {system})} + .baseline + {(.rebuilt): {system: "unknown"}}
