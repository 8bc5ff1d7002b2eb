# Reads a repair plan, and prints advice on rebuilding a node that lacks commits. The advice says which rows
# the rebuild would lose. Prints nothing if the plan names no such node.
include "plan-words";

.lagging // [] | min_by(.rows) | values
| "have recover.sh dump \(.node), which lacks commits, and copy it again: add --rebuild \($database)=\(.node). "
  + "After that, only the dump would have its unreplicated tables"
  + if .rows > 0 then ", and its version of \(.rows | count("row")) of \(.tables | list)" else "" end
