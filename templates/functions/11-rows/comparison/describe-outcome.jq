# Summarizes an attempt to repair rows. Reads the result of change-nodes.sql, and prints {changed, errors, has_failed}.
# The first two are text, and may be empty. `has_failed` is true after an error. A node's rejection of one table's
# changes does not count as failure, because a later repair plan asks the operator what to do with that table.
include "plan-words";

{changed: (map(select(.table)) | describe_by_node), errors: (map(select(.error) | "\(.error), on \(.node)") | join("; ")),
  has_failed: any(.error and (.is_rejection | not))}
