# Prints the SQL that gives a rebuilt $node what it lacks, such as replication sets or their tables. Reads the list of
# differences from jq_find_metadata_drift, and selects those that are of $kinds and need no operator's decision. Each output line
# has the node on which to run the SQL, and the SQL as a JSON string.
# Statements for tables are batched, up to 50 at a time. Any other statement runs alone, because it may be slow or fail.
# Each batch restores the user's search path, which row filters and extensions need. That is safe, because the
# statements themselves call functions only by schema-qualified names.
map(select(.is_certain and any(.node, .provider; . == $node) and IN(.kind; $kinds / "," | .[])))
| to_entries | group_by(if .value.kind == "table" then [1, (.key / 50 | floor)] else [0, .key] end)[]
| map(.value) | "\(.[0].node) \(["RESET search_path;", .[].sql] | join(" ") | tojson)"
