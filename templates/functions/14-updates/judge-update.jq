# Decides the outcome of a database update: completed, running, failed, or superseded (it failed, and
# somebody else has updated the database since). The input is the update's API task. $saved is the record of
# the update that these scripts keep in etcd. Prints $saved, plus the task's id and the outcome.
input | ($saved.status // .status) as $status | $saved + {$task, outcome: (
  if $status == "completed" then "completed"
  elif ($status | IN("pending", "running")) and ($saved.released or ($cancelling | not)) then "running"
  elif $is_superseded then "superseded"
  else "failed" end)}
