# Prints the nodes that are closed to clients, separated by commas. There are two inputs:
#   1   etcd's record of the replacement of the database's hosts
#   2   the database as the API describes it, or a request to update the database
include "closing-rule";

input as $record | input | list_closed_nodes($record) | join(",")
