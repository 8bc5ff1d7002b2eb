# Checks that a rebuilt node has the expected roles, settings and privileges. Reads each node's metadata, in which these
# are the `objects`. Prints {name, text, sql} for each object that is missing or different on the rebuilt node.
# The expected definition is the one that the lost node had at the last backup (the baseline). If the object has changed
# on a surviving node since that backup, or if there is no baseline, the expected definition is the one on the node that
# the rebuilt node was copied from.
include "expectations";

drop_foreign_baseline | .rebuilt as $node | .profiles as $profiles | .baseline as $baseline
| $profiles[$node].source as $source | [originals | select($baseline[.].objects)] as $witnesses
| ($baseline[$node].objects + $profiles[$source].objects | keys[]) as $name
| if $baseline[$node].objects and all($witnesses[]; $baseline[.].objects[$name] == $profiles[.].objects[$name])
  then {model: "the lost \($node)", expected: $baseline[$node].objects[$name]}
  else {model: $source, expected: $profiles[$source].objects[$name]} end
| $profiles[$node].objects[$name] as $actual
| select(.expected and .expected.definition != $actual.definition)
| {$name, sql: .expected.sql, text: (if $actual then "\($node) differs from \(.model) in \($name)"
  else "\($node) lacks \($name), unlike \(.model)" end)}
