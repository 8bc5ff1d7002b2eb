# Reads the stored spec of database $id, and prints those of its $directories on $host that the spec has no instance for.
# An instance is named DATABASE-NODE-HASH.
[.nodes[]? | select(IN(.host_ids[]; $host)).name] as $kept
| $directories / "\n" | .[]
| select(capture("/(?<database>[^/]+)-(?<node>n[0-9]+)-[^-/]+$")
  | .database == $id and (IN(.node; $kept[]) | not))
