# Prints the SQL that creates what the rebuilt node $node lacks, such as replication sets or their tables.
# Reads the differences that jq_find_metadata_drift has found. Skips a difference if its kind is not in
# $kinds, or if the operator has to decide about it. Each output line is a node, and the SQL to run there as
# a JSON string.
# Statements for tables are batched, up to 50 at a time. Any other statement runs alone, because it may be
# slow or fail. Each batch switches to the user's search path, which row filters and extensions need. That
# is safe, because the statements schema-qualify every function that they call.
map(select(.is_certain and any(.node, .provider; . == $node) and IN(.kind; $kinds / "," | .[])))
| to_entries | group_by(if .value.kind == "table" then [1, (.key / 50 | floor)] else [0, .key] end)[]
| map(.value) | "\(.[0].node) \(["RESET search_path;", .[].sql] | join(" ") | tojson)"
