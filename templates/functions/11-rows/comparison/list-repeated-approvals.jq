# Prints the --approve IDs that the operator has given although an earlier run has already applied them. Reads the input
# of a row comparison and its repair plan. Prints nothing if the plan needs no further decision.
include "plan-words";

input as {$approved, $used} | input | select(needs_approval or open_questions != [])
| $approved - ($approved - $used) - [.approvals[]?.id] | join(",")
