# Prints the tables whose balances (delta-apply columns) may still differ after a repair, because it skipped
# rows. A repair skips any row that an application has written to since the repair plan was made. Reads the
# repair plan, and then the result of applying it.
def count_updates($table): map(select(.table == $table).updates) | add;

input as $plan | input | select(any(.error) | not)
| [$plan.balances[]? as $table | select(count_updates($table) < ($plan.changes | count_updates($table))) | $table]
| join(", ")
