# Prints the operator's --approve IDs that are no longer valid because an earlier run has applied them. Reads the input
# of a row comparison and its repair plan. Prints nothing if the plan needs no further decision.
include "plan-words";

input as {$approved, $used} | input | select(needs_approval or open_questions != [])
| $approved - ($approved - $used) - [.approvals[]?.id] | join(",")
