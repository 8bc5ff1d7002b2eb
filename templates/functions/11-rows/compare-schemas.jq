# Reads `schemas`, with one {node, schema, local} for each node, and prints a sentence for each difference. Skips the
# tables that some node does not replicate: that is a difference in replication sets, which find-metadata-drift.jq checks.
def describe($subject): group_by(.value) | select(length > 1)
  | "\($subject) is " + (map("\(.[0].value // "missing") on \(map(.node) | join(" and "))") | join(", but "));

.schemas | INDEX(.[].local[]; .) as $local
| select(.[0].schema as $first | any(.schema != $first))
| ([.[].schema | keys[]] | unique[] | select($local[.] | not)) as $object
| map({node, value: .schema[$object]})
| if map(.value) | unique | length == 1 then empty
  elif any(.value == null) then map(.value |= if . then "present" else null end) | describe($object)
  else ([.[].value | keys[]] | unique[]) as $part | map(.value |= .[$part])
    | describe(if $part == "" then $object else "the \($part) of \($object)" end) end
