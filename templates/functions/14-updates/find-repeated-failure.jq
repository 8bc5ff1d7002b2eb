# Reads a failed task, and then all tasks of its database, oldest first. Prints the task's error if the database's
# previous update has failed with the same error. Numbers are ignored, because errors contain times and process ids.
def cause: .error // "" | gsub("[0-9]+"; "");

input as $task
| [input[] | select(IN(.type; "create", "update") and .task_id < $task.task_id)] | last
| select(.status == "failed" and cause == ($task | cause)) | $task.error // empty
