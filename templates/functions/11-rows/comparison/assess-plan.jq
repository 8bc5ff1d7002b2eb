# Reads a repair plan, and prints what to do next. The operator must decide on tables whose differences are unexplained
# ("questions"). If such a table may belong to a missed transaction, the whole plan waits for that decision, so that no
# transaction is applied only in part.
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
