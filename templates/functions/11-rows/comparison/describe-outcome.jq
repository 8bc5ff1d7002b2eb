# Reads the result of change-nodes.sql, and prints {changed, errors} in words. Either may be empty.
include "plan-words";

{changed: (map(select(.table)) | describe_by_node), errors: (map(select(.error) | "\(.error), on \(.node)") | join("; "))}
