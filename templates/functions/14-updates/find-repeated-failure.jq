# Reads a failed task, and then all tasks of its database, oldest first. Prints the task's error if the previous
# attempt has failed with the same error. That attempt is one of the last two updates, because a failed addition is
# withdrawn before it is repeated. Only the outer four causes of an error are compared, without numbers,
# because the rest contains times, ids and a program's output.
def cause: .error // "" | . / ": " | .[:4] | join(": ") | gsub("[0-9]+"; "");

input as $task
| [input[] | select(IN(.type; "create", "update") and .task_id < $task.task_id)][-2:]
| select(any(.status == "failed" and cause == ($task | cause))) | $task.error // empty
