# Reads a report of triage.sh, and prints its table of database nodes.
include "node-table";

.nodes // [] | format_node_table
