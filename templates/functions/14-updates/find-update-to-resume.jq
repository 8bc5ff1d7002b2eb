# Reads the current spec and a request. Prints the task of the noted $update if that has sent the same, and has not failed.
def placement: [.spec | .nodes, .services | .[]? | [.name // .service_id, (.host_ids | sort)]] | sort;

select((input | placement) == (input | placement))
| $update | select(.kind == $kind and IN(.outcome; "running", "completed")).task
