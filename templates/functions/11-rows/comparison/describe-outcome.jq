# Summarizes an attempt to repair rows. Reads the result of change-nodes.sql, and prints {changed, errors,
# has_failed}. `changed` and `errors` are text for the operator, and may be empty. `has_failed` ignores one
# kind of error: a node has rejected the changes to a table. A later repair plan asks the operator what to
# do with that table.
include "plan-words";

{changed: (map(select(.table)) | describe_by_node), errors: (map(select(.error) | "\(.error), on \(.node)") | join("; ")),
  has_failed: any(.error and (.is_rejection | not))}
