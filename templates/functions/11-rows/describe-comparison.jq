# Reads the result of report-differences.sql or null, and prints it in sentences: {repaired, differing, skipped}, each maybe null.
def list: (.[:3] | join(", ")) + if length > 3 then " and \(length - 3) more" else "" end;
def rows: "\(.) \(if . == 1 then "row" else "rows" end)";
def count_changes: sort_by(.action as $action | ["insert", "update", "delete"] | index($action))
  | map("\(.rows) \(.action)\(if .rows == 1 then "" else "s" end)") | join(", ");

if . == null then {differing: "the rows of the nodes could not be compared"} else {
  repaired: ([.repaired | group_by(.node)[] | "\(.[0].node) (\(count_changes))"]
    | if . == [] then null else join(" and ") end),
  differing: (if .differing == {} then null else
    "the nodes differ in \(if .is_partial then "more than " else "" end)\([.differing[]] | add | rows) of "
    + (.differing | keys | list) + (if .errors == [] then "" else " (\(.errors | list))" end) end),
  skipped: (if .skipped == [] then null else
    "rows may be missing from \(.skipped | list), which could not be compared" end)
} end
