# Prints each difference between the schemas of a database's nodes, as {object, part, variants}. A variant is
# {value, nodes}, with a null value if those nodes lack the object or part. The input's `schemas` is an array
# of {node, schema, local}. `local` lists a node's unreplicated tables. They are skipped here, because
# find-metadata-drift.jq already reports them.
def difference($object; $part): group_by(.value) | select(length > 1)
  | {$object, $part, variants: map({value: .[0].value, nodes: map(.node)})};

.schemas | INDEX(.[].local[]; .) as $local
| select(.[0].schema as $first | any(.schema != $first))
| ([.[].schema | keys[]] | unique[] | select($local[.] | not)) as $object
| map({node, value: .schema[$object]})
| if map(.value) | unique | length == 1 then empty
  elif any(.value == null) then map(.value |= if . then "present" else null end) | difference($object; "")
  else ([.[].value | keys[]] | unique[]) as $part | map(.value |= .[$part]) | difference($object; $part) end
