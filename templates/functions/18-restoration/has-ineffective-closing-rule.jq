# Reads a request that restores a database. Prints whether it relies on a closing rule that Postgres would never read.
include "closing-rule";

any(.spec | list_nodes_with_own_hba_file; has_closing_rule)
