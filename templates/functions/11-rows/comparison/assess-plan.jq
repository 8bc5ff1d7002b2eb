# Applying only a part of a plan could apply only a part of a missed transaction. So the whole plan waits while any of
# it lacks a decision. Reads a plan, and prints what to do next:
#   wait    the comparison is unfinished        pause   applications have to stop writing to some tables
#   hold    a blocking question is undecided    apply   there are changes to make
#   ask     the first choice needs approval     done    there are none
include "plan-words";

if .is_planned | not then "wait"
elif is_held then "hold"
elif needs_approval then "ask"
elif tables_to_pause != [] then "pause"
elif .changes != [] then "apply"
else "done" end
