# Reads a repair plan, and prints what to do next. Applying only part of a plan could apply only part of a missed
# transaction, so the whole plan waits while a question that may concern such a transaction is undecided.
#   wait    the comparison is unfinished        pause   applications have to stop writing to some tables
#   hold    a blocking question is undecided    apply   there are changes to make
#   ask     the proposal needs approval         done    there are no changes to make
include "plan-words";

if .is_planned | not then "wait"
elif is_held then "hold"
elif needs_approval then "ask"
elif tables_to_pause != [] then "pause"
elif .changes != [] then "apply"
else "done" end
