# Reads a repair plan, and prints queries that show the first few of the rows on which the operator has to decide.
# Control characters are replaced, so that a key cannot send escape sequences to the terminal.
include "plan-words";

[(select(needs_approval).proposal.lookups[]?), open_questions[].lookup | values] | select(. != [])
| "To see the first of these rows, run this in psql on each node:", "  \(.[] | gsub("[[:cntrl:]]"; "?"))"
