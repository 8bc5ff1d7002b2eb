# Reads a repair plan, and prints one word for what to do next. The operator must decide on each table that differs for
# no known reason. The whole plan waits if a missed transaction may have written to such a table, so that the
# transaction is not applied only in part.
#   wait      the comparison is unfinished            pause   applications have to stop writing to some tables
#   blocked   the plan waits for such a decision      apply   there are changes to make
#   ask       the proposed changes need approval      done    there are no changes to make
include "plan-words";

if .is_planned | not then "wait"
elif is_blocked then "blocked"
elif needs_approval then "ask"
elif tables_to_pause != [] then "pause"
elif .changes != [] then "apply"
else "done" end
