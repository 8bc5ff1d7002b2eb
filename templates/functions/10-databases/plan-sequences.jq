# Reads the nodes' metadata, and prints a line for each sequence of the rebuilt node that restore-sequence.sql can
# restore. The last backup must have recorded the sequence. If the sequence was already in use at that backup, it must
# also fill a column, because only that column's values show how far the lost node advanced the sequence afterwards.
include "expectations";

drop_metadata_of_other_database | .rebuilt as $node | (.metadata[$node].sequences | to_entries[]) as {key: $name, value: $now}
| expected_sequence($node; $name) as $before
| select((($now.is_called | not) or ($now | is_behind($before))) and ($now.table or ($before.is_called | not)))
| [.metadata[originals].sequences[$name].next // empty] as $live
| [(.saved_metadata | del(.[$node]))[].sequences[$name].next // empty] as $recorded
| $before + ($now | {$name, table, column}) + {others: ($live + $recorded)}
