# Formats an array of verification reports as a table, with one line for each finding. Remarks below the table say how
# to accept findings. They also name the databases whose rows were not compared, because `ok` does not reveal that.
include "natural-order";

sort_by(.id | natural_key) | (.[].findings[] | select(.is_accepted).text) |= "accepted: \(.)"
| map(select(.has_uncompared_rows)) as $uncompared | map(select(.verified_by)) as $remote
| map(select(.acceptance_id and all(.findings[].status; IN("broken", "unknown") | not))) as $acceptable
| [["DATABASE", "STATUS", "PRIMARIES", "REPLICAS", "REPLICATION", "LEFT TO DO"],
  (.[] | [.id, .status, .counts[], .findings[0].text // "nothing"],
    (.findings[1:][] | ["", "", "", "", "", .text]))]
| (transpose | map(map(length) | max + 2)) as $widths
| (.[] | [range(5) as $i | .[$i] + " " * ($widths[$i] - (.[$i] | length))] + [.[5]] | add),
  ($remote[] | "Database \(.id) was verified on \(.verified_by.host), \(.verified_by.age) s ago"
    + if .findings == [] then "" else ". Follow its advice there, except for --accept" end),
  ($uncompared[] | "Database \(.id): \(.verdict.remarks[1:][]?)"),
  ($uncompared | map(select(.status == "ok").id) | select(. != [])
    | "There is no sign of a missed commit, so no rows were compared in this step. To compare them, run: bash recover.sh --compare \(join(","))"),
  ($acceptable[] | "Only if \(.id) is to stay as the table describes it, accept these findings with: bash recover.sh --accept \(.acceptance_id)")
