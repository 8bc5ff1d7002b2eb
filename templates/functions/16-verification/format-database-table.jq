# Formats an array of database reports as a table, with one line for each finding. Remarks below the table name the
# databases whose rows were not compared, because `ok` alone would not reveal that.
sort_by(.id) | map(select(.has_uncompared_rows)) as $uncompared
| [["DATABASE", "STATUS", "PRIMARIES", "REPLICAS", "REPLICATION", "LEFT TO DO"],
  (.[] | [.id, .status, .counts[], .findings[0].text // "nothing"],
    (.findings[1:][] | ["", "", "", "", "", .text]))]
| (transpose | map(map(length) | max + 2)) as $widths
| (.[] | [range(5) as $i | .[$i] + " " * ($widths[$i] - (.[$i] | length))] + [.[5]] | add),
  ($uncompared[] | "Database \(.id): \(.verdict.remarks[1:][]?)"),
  ($uncompared | map(select(.status == "ok").id) | select(. != [])
    | "There is no sign of a missed commit, so no rows were compared in this step. To compare them, run: bash recover.sh --compare \(join(","))")
