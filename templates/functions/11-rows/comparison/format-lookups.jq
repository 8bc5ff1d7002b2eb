# Reads a plan, and prints a query for the first rows of each choice that is still open. A key must not control the terminal.
include "plan-words";

[(select(needs_approval).proposal.lookups[]?), open_questions[].lookup | values] | select(. != [])
| "To see the first of these rows, run this in psql on each node:", "  \(.[] | gsub("[[:cntrl:]]"; "?"))"
