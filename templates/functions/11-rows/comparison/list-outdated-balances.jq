# Reads a repair plan and the result of applying it. Prints the tables with delta-apply columns (balances) in which the
# repair has skipped rows, because an application had written those rows since the plan was made.
def count_updates($table): map(select(.table == $table).updates) | add;

input as $plan | input | select(any(.error) | not)
| [$plan.balances[]? as $table | select(count_updates($table) < ($plan.changes | count_updates($table))) | $table]
| join(", ")
