# Keeps a rerun from sending the same database update twice. Reads the database's current spec and the new
# request. $update is the last update that these scripts sent. Prints its task id if both of these are true:
#   - $update has the kind $kind, and its task is running or completed
#   - the current spec already puts every node and service on the same hosts as the new request
include "placement";

select((input | placement) == (input | placement))
| $update | select(.kind == $kind and IN(.outcome; "running", "completed")).task
