# Reads a request and its repair plan. If the plan still needs a decision, prints the approval IDs that the operator has
# given but that an earlier run has already used up.
include "plan-words";

input as {$approved, $used} | input | select(needs_approval or open_questions != [])
| $approved - ($approved - $used) - [.approvals[]?.id] | join(",")
