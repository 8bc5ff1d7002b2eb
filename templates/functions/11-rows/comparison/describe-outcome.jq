# Summarizes an attempt to repair rows. Reads the result of change-nodes.sql, and prints {changed, errors} as text,
# either of which may be empty. `has_failed` is true after an error, unless a node has only rejected the changes to one
# table. In that case a later plan asks the operator what to do with the table.
include "plan-words";

{changed: (map(select(.table)) | describe_by_node), errors: (map(select(.error) | "\(.error), on \(.node)") | join("; ")),
  has_failed: any(.error and (.is_rejection | not))}
