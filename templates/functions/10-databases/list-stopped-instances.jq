# Reads a database's tasks, oldest first, and prints the instances that were stopped and not started again. A crashed
# instance has the same state, so only this history tells them apart. An update or an upgrade starts every instance.
reduce (input[] | select(.status == "completed")) as $task ([];
  if $task.type == "stop_instance" then . + [$task.instance_id]
  elif $task.type == "start_instance" then . - [$task.instance_id]
  elif $task.type | IN("create", "update", "upgrade") then []
  else . end)
| unique[]
