# Checks that a rebuilt node has the expected roles, settings and privileges. Reads each node's metadata, in which these
# are the `objects`. Prints {name, text, sql} for each object that is missing or different on the rebuilt node.
# The expected definition is the one that the lost node had at the last backup (the baseline). If the object has changed
# on a surviving node since that backup, or if there is no baseline, the expected definition is the one on the node that
# the rebuilt node was copied from.
include "expectations";

drop_metadata_of_other_database | .rebuilt as $node | .metadata as $metadata | .saved_metadata as $saved_metadata
| $metadata[$node].source as $source | [originals | select($saved_metadata[.].objects)] as $witnesses
| ($saved_metadata[$node].objects + $metadata[$source].objects | keys[]) as $name
| if $saved_metadata[$node].objects and all($witnesses[]; $saved_metadata[.].objects[$name] == $metadata[.].objects[$name])
  then {model: "the lost \($node)", expected: $saved_metadata[$node].objects[$name]}
  else {model: $source, expected: $metadata[$source].objects[$name]} end
| $metadata[$node].objects[$name] as $actual
| select(.expected and .expected.definition != $actual.definition)
| {$name, sql: .expected.sql, text: (if $actual then "\($node) differs from \(.model) in \($name)"
  else "\($node) lacks \($name), unlike \(.model)" end)}
