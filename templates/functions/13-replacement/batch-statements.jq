# Reads gaps, and prints those of $kinds that concern $node and are certain, as lines of a node and SQL in a JSON string.
# Tables come many at a time. Anything else comes alone, because it may be slow or fail.
map(select(.is_certain and any(.node, .provider; . == $node) and IN(.kind; $kinds / "," | .[])))
| to_entries | group_by(if .value.kind == "table" then [1, (.key / 50 | floor)] else [0, .key] end)[]
| map(.value) | "\(.[0].node) \(map(.sql) | join(" ") | tojson)"
