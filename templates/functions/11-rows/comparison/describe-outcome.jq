# Reads the result of change-nodes.sql, and prints {changed, errors} as text. Either may be empty. `has_failed` is true
# for any error except a rejection of the changes to one table, which a later plan turns into a question for the
# operator.
include "plan-words";

{changed: (map(select(.table)) | describe_by_node), errors: (map(select(.error) | "\(.error), on \(.node)") | join("; ")),
  has_failed: any(.error and (.is_rejection | not))}
