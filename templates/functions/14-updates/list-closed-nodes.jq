# Prints the nodes that are closed to clients, separated by commas. Reads the database's removal record (the state
# of its host replacement, from etcd), and then the database or an API request.
include "closing-rule";

input as $record | input | list_closed_nodes($record) | join(",")
