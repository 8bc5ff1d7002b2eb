# Classifies a database update as completed, running, superseded or failed. Reads the update's API task. Prints
# $saved (what these scripts saved in etcd about the update) with the task's id and that outcome added.
# get_last_database_update explains the outcomes.
input | ($saved.status // .status) as $status | $saved + {$task, outcome: (
  if $status == "completed" then "completed"
  elif ($status | IN("pending", "running")) and ($saved.released or ($cancelling | not)) then "running"
  elif $is_superseded then "superseded"
  else "failed" end)}
