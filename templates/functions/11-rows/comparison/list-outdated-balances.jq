# Prints the tables with delta-apply columns, such as balances, in which a repair has skipped rows. A repair skips a row
# if an application has written to it since the plan was made. Reads the repair plan and the result of applying it.
def count_updates($table): map(select(.table == $table).updates) | add;

input as $plan | input | select(any(.error) | not)
| [$plan.balances[]? as $table | select(count_updates($table) < ($plan.changes | count_updates($table))) | $table]
| join(", ")
