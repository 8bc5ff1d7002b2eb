# Reads the current spec and a request. Prints the task of the noted $update if that has sent the same, and has not failed.
include "placement";

select((input | placement) == (input | placement))
| $update | select(.kind == $kind and IN(.outcome; "running", "completed")).task
