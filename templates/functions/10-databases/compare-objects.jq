# Checks that a rebuilt node has the expected `objects`: roles, settings and privileges. Prints {name, text,
# sql} for each object that is missing or different on that node. The expected definition is normally the
# lost node's, as the last backup saved it. The source node's definition is used instead in two cases:
#   - the backup saved no objects
#   - the object has changed on a surviving node since the backup
include "expectations";

drop_metadata_of_other_database | .rebuilt as $node | .metadata as $metadata | .saved_metadata as $saved_metadata
| $metadata[$node].source as $source | [original_nodes | select($saved_metadata[.].objects)] as $survivors
| ($saved_metadata[$node].objects + $metadata[$source].objects | keys[]) as $name
| if $saved_metadata[$node].objects
    and all($survivors[]; $saved_metadata[.].objects[$name] == $metadata[.].objects[$name])
  then {model: "the lost \($node)", expected: $saved_metadata[$node].objects[$name]}
  else {model: $source, expected: $metadata[$source].objects[$name]} end
| $metadata[$node].objects[$name] as $actual
| select(.expected and .expected.definition != $actual.definition)
| {$name, sql: .expected.sql, text: (if $actual then "\($node) differs from \(.model) in \($name)"
  else "\($node) lacks \($name), unlike \(.model)" end)}
