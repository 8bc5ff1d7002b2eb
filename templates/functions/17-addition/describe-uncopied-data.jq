# Reports the data that Spock does not copy to a new node: unreplicated tables and large objects. The input
# is the replication metadata of all nodes. Prints one line for each kind of missing data. The line starts
# with `repair` if the operator has to restore that data, or with `note` if it is only a warning.
def list: (.[:3] | join(", ")) + if length > 3 then " and \(length - 3) more" else "" end;

.rebuilt as $node | .saved_metadata[$node] as $before | .metadata as $metadata | $metadata[$node] | select(.source)
| (.tables | map_values(select(. == [])) | keys | select(. != [])
    | "note the rows of \(list) are only in the backups of the lost \($node), if it had any, because no other node replicates them"),
  (select((.has_large_objects | not) and first($before, $metadata[.source] | .has_large_objects | values))
    | "repair \($node) has no large objects, which Spock does not copy: take them from a backup with pg_dump --large-objects")
