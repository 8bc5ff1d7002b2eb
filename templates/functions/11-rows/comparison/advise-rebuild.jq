# Reads a repair plan, and prints how to rebuild the node that lacks commits, and which rows a rebuild would lose.
# Prints nothing if no node is known to lack commits.
include "plan-words";

.lagging // [] | min_by(.rows) | values
| "have recover.sh dump \(.node), which lacks commits, and copy it again: add --rebuild \($database)=\(.node). "
  + "After that, only the dump would have its unreplicated tables"
  + if .rows > 0 then ", and its version of \(.rows | count("row")) of \(.tables | list)" else "" end
