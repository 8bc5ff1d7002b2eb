# Reads a repair plan, and prints one word for what to do next:
#   wait      the comparison is unfinished
#   blocked   the operator must first decide on a table that differs for no known reason. A missed
#             transaction may have written to that table, and must not be applied only in part
#   ask       the proposed changes need approval
#   pause     applications have to stop writing to some tables
#   apply     there are changes to make
#   done      there are no changes to make
include "plan-words";

if .is_planned | not then "wait"
elif is_blocked then "blocked"
elif needs_approval then "ask"
elif tables_to_pause != [] then "pause"
elif .changes != [] then "apply"
else "done" end
