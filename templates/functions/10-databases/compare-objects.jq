# Checks that a rebuilt node has the expected roles, settings and privileges, which each node's metadata lists
# as `objects`. Prints {name, text, sql} for each object that is missing or different on the rebuilt node.
# Normally, each object is compared with the lost node's definition, as the last backup saved it. It is compared
# with the source node's definition if the backup saved no objects, or if the object has since changed on a
# surviving node.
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
