# Reads a plan and the result of applying it. Prints the tables of balances with rows that were left alone, because an
# application had written them since the plan was made.
def count_updates($table): map(select(.table == $table).updates) | add;

input as $plan | input | select(any(.error) | not)
| [$plan.balances[]? as $table | select(count_updates($table) < ($plan.changes | count_updates($table))) | $table]
| join(", ")
