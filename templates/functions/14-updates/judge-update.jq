# Reads the task of an update. Prints $note, which is these scripts' record of that update, with the task and its
# outcome added. get_noted_update lists the outcomes.
input | ($note.status // .status) as $status | $note + {$task, outcome: (
  if $status == "completed" then "completed"
  elif ($status | IN("pending", "running")) and ($note.released or ($cancelling | not)) then "running"
  elif $is_superseded then "superseded"
  else "failed" end)}
