# Prints the task id of a database update that an earlier run has already sent, so that it is not sent twice.
# Reads the database's current spec and the new request. $update is the last update that these scripts sent.
# That update is resumed if:
#   - it is of the same $kind, and its task has not failed
#   - the current spec already puts every node and service on the same hosts as the new request
include "placement";

select((input | placement) == (input | placement))
| $update | select(.kind == $kind and IN(.outcome; "running", "completed")).task
