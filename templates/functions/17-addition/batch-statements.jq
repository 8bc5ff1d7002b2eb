# Reads gaps, and prints those of $kinds that concern $node and are certain, as lines of a node and SQL in a JSON string.
# Tables come many at a time. Anything else comes alone, because it may be slow or fail. Filters and extensions
# need the user's search path, and these statements call no function by its bare name.
map(select(.is_certain and any(.node, .provider; . == $node) and IN(.kind; $kinds / "," | .[])))
| to_entries | group_by(if .value.kind == "table" then [1, (.key / 50 | floor)] else [0, .key] end)[]
| map(.value) | "\(.[0].node) \(["RESET search_path;", .[].sql] | join(" ") | tojson)"
