# Reads a repair plan, and prints what to do next. The operator must decide on each table whose differences are
# unexplained. If a missed transaction may have written such a table, the whole plan is blocked until that decision, so
# that no transaction is applied only in part.
#   wait      the comparison is unfinished            pause   applications have to stop writing to some tables
#   blocked   such a table is still undecided         apply   there are changes to make
#   ask       the proposed changes need approval      done    there are no changes to make
include "plan-words";

if .is_planned | not then "wait"
elif is_blocked then "blocked"
elif needs_approval then "ask"
elif tables_to_pause != [] then "pause"
elif .changes != [] then "apply"
else "done" end
