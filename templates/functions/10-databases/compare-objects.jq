# Reads profiles with their objects, and prints what the copied node lacks or has differently, as {name, text, sql}. It
# should be as its baseline says, unless the other nodes show that the object has been changed since. Then, or without
# a baseline, it should be like its source.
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
