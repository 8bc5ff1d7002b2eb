# Reads a removal record, and a database or a request. Prints the closed nodes, separated by commas.
include "closing-rule";

input as $record | input | list_closed_nodes($record) | join(",")
