# Reads a database's current spec and a new request. $update describes the last update that these scripts sent. Prints
# that update's task if it has not failed, is of the same $kind, and the spec already has the request's placement.
include "placement";

select((input | placement) == (input | placement))
| $update | select(.kind == $kind and IN(.outcome; "running", "completed")).task
