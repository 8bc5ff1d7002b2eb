# Finds an update that an earlier run has already sent. Reads a database's current spec and a new request. $update
# describes the last update that these scripts sent. Prints that update's task id if the task has not failed, the update
# is of the same $kind, and the spec already has its nodes and services on the requested hosts.
include "placement";

select((input | placement) == (input | placement))
| $update | select(.kind == $kind and IN(.outcome; "running", "completed")).task
