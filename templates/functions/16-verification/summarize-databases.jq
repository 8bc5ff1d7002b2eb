# Reads the verification reports of all databases as an array, and prints their statuses for recover.sh's final summary.
include "natural-order";

def database_names: map(.id) | unique_names | join(", ");

{kind: "databases", statuses: (map({(.id): .status}) | add),
  text: ((group_by(.status) | map("\(if length > 3 then length else database_names end) \(.[0].status)") | join("; "))
    + if any(.[].findings[]; .is_accepted | not) then ". The table of databases says what is left" else "" end)}
