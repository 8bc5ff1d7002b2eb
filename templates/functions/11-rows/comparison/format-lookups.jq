# Reads a repair plan, and prints for each undecided choice a query that shows its first rows. Control characters are
# replaced, so that a key cannot send escape sequences to the terminal.
include "plan-words";

[(select(needs_approval).proposal.lookups[]?), open_questions[].lookup | values] | select(. != [])
| "To see the first of these rows, run this in psql on each node:", "  \(.[] | gsub("[[:cntrl:]]"; "?"))"
