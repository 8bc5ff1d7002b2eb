# Summarizes an attempt to repair rows. Reads the result of change-nodes.sql, and prints {changed, errors} as text,
# either of which may be empty. `has_failed` is true after an error. A node that rejects the changes to a table does not
# count as a failure, because a later plan asks the operator what to do with that table.
include "plan-words";

{changed: (map(select(.table)) | describe_by_node), errors: (map(select(.error) | "\(.error), on \(.node)") | join("; ")),
  has_failed: any(.error and (.is_rejection | not))}
