# Classifies a database update as completed, running, superseded or failed: see get_last_database_update. Reads the
# update's API task. $saved is what these scripts saved in etcd about the update. Prints $saved with the task's id and
# the outcome added.
input | ($saved.status // .status) as $status | $saved + {$task, outcome: (
  if $status == "completed" then "completed"
  elif ($status | IN("pending", "running")) and ($saved.released or ($cancelling | not)) then "running"
  elif $is_superseded then "superseded"
  else "failed" end)}
