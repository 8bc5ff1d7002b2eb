# Reads a repair plan that has no changes left, and says whether the nodes now agree.
include "plan-words";

if open_questions != [] then "NOT SETTLED. It needs your decision on \(open_questions | map(.table) | list)"
elif .questions != [] then "apart from what is listed above, the nodes agree on the compared tables"
elif .compared == 0 then "no table had to be compared"
else "the nodes agree on the compared tables" end
