# Prints the SQL that creates what the rebuilt node $node lacks, such as replication sets or their tables. Reads the
# differences that jq_find_metadata_drift has found. Uses only those of the kinds in $kinds that need no decision by the
# operator. Each output line has the node on which to run the SQL, and the SQL as a JSON string.
# Statements for tables are batched, up to 50 at a time. Any other statement runs alone, because it may be slow or fail.
# Each batch switches to the user's search path, which row filters and extensions need. That is safe, because the
# statements schema-qualify every function that they call.
map(select(.is_certain and any(.node, .provider; . == $node) and IN(.kind; $kinds / "," | .[])))
| to_entries | group_by(if .value.kind == "table" then [1, (.key / 50 | floor)] else [0, .key] end)[]
| map(.value) | "\(.[0].node) \(["RESET search_path;", .[].sql] | join(" ") | tojson)"
