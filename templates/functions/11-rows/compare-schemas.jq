# Prints a sentence for each difference between the schemas of a database's nodes. The input's `schemas` is
# an array of {node, schema, local}. `local` lists a node's unreplicated tables. They are skipped here,
# because find-metadata-drift.jq already reports them.
# Do not reword the sentences: when the operator approves a difference, its sentence is stored in etcd.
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
