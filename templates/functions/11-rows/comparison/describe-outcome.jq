# Reads the result of change-nodes.sql, and prints {changed, errors} in words. Either may be empty. It `has_failed` if the
# next plan will not turn an error into a question.
include "plan-words";

{changed: (map(select(.table)) | describe_by_node), errors: (map(select(.error) | "\(.error), on \(.node)") | join("; ")),
  has_failed: any(.error and (.is_rejection | not))}
