# Reads the task of an update, and prints the $note on that update with its outcome. See get_noted_update.
input | ($note.status // .status) as $status | $note + {$task, outcome: (
  if $status == "completed" then "completed"
  elif ($status | IN("pending", "running")) and ($note.released or ($cancelling | not)) then "running"
  elif $is_superseded then "superseded"
  else "failed" end)}
