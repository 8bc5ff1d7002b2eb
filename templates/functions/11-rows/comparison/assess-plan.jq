# Reads a plan, and prints what to do about it: `wait` for more, `hold` it for a decision, `ask` for its approval, have
# writes `pause`, `apply` it, or nothing, `done`.
include "plan-words";

if .is_planned | not then "wait"
elif is_held then "hold"
elif needs_approval then "ask"
elif tables_to_pause != [] then "pause"
elif .changes != [] then "apply"
else "done" end
