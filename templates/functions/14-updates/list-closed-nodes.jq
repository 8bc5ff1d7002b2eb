# Prints the nodes that are closed to clients, separated by commas. Reads the JSON object in etcd that tracks the
# replacement of the database's hosts, and then the API's description of the database or an update request.
include "closing-rule";

input as $record | input | list_closed_nodes($record) | join(",")
