# Reads an array of reports, and prints the lines for the summary of recover.sh.
def names: map(.id) | sort | join(", ");

"Databases: " + (group_by(.status) | map("\(if length > 3 then length else names end) \(.[0].status)") | join("; "))
  + if any(.findings[0]) then ". The table above says what is left" else "" end,
"Statuses: \(map({(.id): .status}) | add | tojson)"
