# Lists the rebuilt node's sequences that restore-sequence.sql can restore automatically, one per line. The
# input is the nodes' metadata. A sequence qualifies only if the last backup has recorded it. A sequence
# that was in use before that backup must also belong to a table column. Only the values in that column show
# how far the lost node advanced the sequence after the backup.
include "expectations";

drop_metadata_of_other_database | .rebuilt as $node
| (.metadata[$node].sequences | to_entries[]) as {key: $name, value: $now}
| expected_sequence($node; $name) as $before
| select((($now.is_called | not) or ($now | is_behind($before))) and ($now.table or ($before.is_called | not)))
| [.metadata[original_nodes].sequences[$name].next // empty] as $live
| [(.saved_metadata | del(.[$node]))[].sequences[$name].next // empty] as $recorded
| $before + ($now | {$name, table, column}) + {others: ($live + $recorded)}
