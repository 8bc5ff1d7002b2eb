# Prints each directory in $directories that belongs to a dropped instance of database $id. Reads the database's
# stored spec. An instance is dropped if the spec no longer places its node on $host. Each directory is named
# DATABASE-NODE-HASH.
[.nodes[]? | select(IN(.host_ids[]; $host)).name] as $kept
| $directories / "\n" | .[]
| select(capture("/(?<database>[^/]+)-(?<node>n[0-9]+)-[^-/]+$")
  | .database == $id and (IN(.node; $kept[]) | not))
