# Reads the stored spec of database $id. Prints those of $directories that belong to this database, and to a node that
# the spec no longer places on $host. Each directory is named after its instance, as DATABASE-NODE-HASH.
[.nodes[]? | select(IN(.host_ids[]; $host)).name] as $kept
| $directories / "\n" | .[]
| select(capture("/(?<database>[^/]+)-(?<node>n[0-9]+)-[^-/]+$")
  | .database == $id and (IN(.node; $kept[]) | not))
