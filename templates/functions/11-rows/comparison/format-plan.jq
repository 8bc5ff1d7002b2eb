# Reads a plan, and prints its changes as a table. If $is_final, prints the choices that are left to the operator too.
include "plan-words";

def table: map(map(tostring)) | (transpose | map(map(length) | max + 2)) as $widths
  | .[] | [range(5) as $i | .[$i] + " " * ($widths[$i] - (.[$i] | length))] + [.[5]] | "  " + add;
def describe_choice: "    --approve \(.id)   " + if .source then "\(.source) is right: change \(.counts | describe_by_node)"
  else "leave it as it is" end;

(.changes | select(. != []) | [["NODE", "TABLE", "INSERTS", "UPDATES", "DELETES", "EVIDENCE"]]
  + map([.node, .table, .inserts, .updates, .deletes, .evidence]) | table),
(select(.questions and ($is_final | not)) | open_questions | select(. != [])
  | "  Left as they are, with choices to follow: \(map(.table) | list)"),
(select($is_final) | (
  (select(open_questions != []) | .doubts[]
    | "  The commits that \(.node) has \(if .origin then "missed from \(.origin)" else "discarded" end) \(.text)"),
  (open_questions[]
    | "  Undecided: \(describe_question)\(if .obstacle then "" else ", and \(.reason // "nothing proves which is right")" end)",
      (.busy | values | "    Applications keep writing \(.) of these rows. To settle those, pause the writes and run this again"),
      (.choices[] | describe_choice)),
  (select(open_questions != []) | "  To take choices, add them to the same command: --approve ID,ID")))
