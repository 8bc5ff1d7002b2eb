# Formats the table of how many host failures would stop writes or lose data. Reads the rows from list_failure_impact.
def age: if . == "none" then "no backup yet" elif type != "number" then "age unknown"
  elif . < 7200 then "\(. / 60 | floor) min old" elif . < 172800 then "\(. / 3600 | floor) h old"
  else "\(. / 86400 | floor) days old" end;

[["", "READ-ONLY AFTER LOSING", "LAST COPY LOST WITH", "BACKUP OFF THOSE HOSTS"],
 (.[] | [.name, .readOnly.words, .lastCopy.words, if .offHost == "no" then "NONE" else "\(.offHost), \(.age | age)" end])]
| (transpose | map(map(length) | max)) as $widths
| .[] | [to_entries[] | .value + " " * ($widths[.key] + 2 - (.value | length))] | add | sub(" +$"; "")
