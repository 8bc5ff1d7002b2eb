# Reads a request and its plan. If the plan has a choice left, prints the given IDs that an earlier run has used up.
include "plan-words";

input as {$approved, $used} | input | select(needs_approval or open_questions != [])
| $approved - ($approved - $used) - [.approvals[]?.id] | join(",")
