# Reads the rows of the final table as an array, and prints what its `ok` does not say.
include "database-status";

(.[] | "Database \(.id): \(.remarks[]?)"),
(map(select(.replicating and status == "ok" and (.is_compared | not)).id) | select(. != [])
  | "Nothing shows a missed commit, so no rows were compared in this step. To compare them, run: bash recover.sh --compare \(join(","))")
