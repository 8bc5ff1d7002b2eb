# Reads the verification reports of all databases as an array, and prints their statuses for recover.sh's final summary.
def names: map(.id) | sort | join(", ");

"Databases: " + (group_by(.status) | map("\(if length > 3 then length else names end) \(.[0].status)") | join("; "))
  + if any(.findings[0]) then ". The table above says what is left" else "" end,
"Statuses: \(map({(.id): .status}) | add | tojson)"
