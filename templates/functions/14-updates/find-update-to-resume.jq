# Finds a database update that an earlier run has already sent, so that it is not sent twice. Reads the database's
# current spec and a new request. $update describes the last update that these scripts sent. Prints that update's task
# id if the task has not failed, the update is of the same $kind, and the current spec already puts every node and
# service on the same hosts as the new request.
include "placement";

select((input | placement) == (input | placement))
| $update | select(.kind == $kind and IN(.outcome; "running", "completed")).task
