# Prints those of the operator's --approve IDs that are invalid, because an earlier run has used them. Reads
# two JSON documents: the request for a row comparison, then the resulting repair plan. Prints nothing if
# the plan needs no further decision.
include "plan-words";

input as {$approved, $used} | input | select(needs_approval or open_questions != [])
| $approved - ($approved - $used) - [.approvals[]?.id] | join(",")
