# Reads a database's tasks, oldest first, and prints the instances that an operator has stopped and not started again.
# The API also reports a crashed instance as stopped, so only the task history tells the two apart. An update or an
# upgrade starts every instance. If $until is not empty, only the tasks with a lower ID count.
reduce (input[] | select(.status == "completed" and ($until == "" or .task_id < $until))) as $task ([];
  if $task.type == "stop_instance" then . + [$task.instance_id]
  elif $task.type == "start_instance" then . - [$task.instance_id]
  elif $task.type | IN("create", "update", "upgrade") then []
  else . end)
| unique[]
