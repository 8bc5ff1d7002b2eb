# Reads a repair plan, and prints its row changes as a table. If $is_final, also prints the choices that the operator
# still has to make, with their --approve IDs.
include "natural-order";
include "plan-words";

# Formats rows of six cells as aligned text.
def table: map(map(tostring)) | (transpose | map(map(length) | max + 2)) as $widths
  | .[] | [range(5) as $i | .[$i] + " " * ($widths[$i] - (.[$i] | length))] + [.[5]] | "  " + add;
def sort_by_source_node: sort_by(.source == null, (.source // "" | natural_key));
# Describes one of the operator's choices for a table, with its --approve ID.
def describe_choice: "    --approve \(.id)   " + if .source == null then
    "leave it as it is" + if .is_open_ended then ", however many of its rows differ by then (open-ended)" else "" end
  elif .counts == [] then "\(.source) is right: "
    + if .is_open_ended then "update any row of it that differs by then (open-ended)"
      else "pause the writes, compare the changing rows, and ask again if they differ" end
  else "\(.source) is right: change \(.counts | describe_by_node)"
    + if .is_open_ended then ", and update any other row of it that differs by then (open-ended)" else "" end end;
# Describes the proposed repair. `.complete` names a node that has missed no commit.
def describe_proposal: .complete as $complete | .proposal
  | [(select(.is_open_ended) | "give the rows of the missed commits the version of \($complete)"),
    (.open_copies[]? | "make the new node \(.), which is open to clients, match its source node")] | join(", and ");
# Prints a warning if the proposed repair is open-ended: its approval also covers rows that diverge later.
def explain_open_ended: select(.proposal.is_open_ended)
  | "This choice is open-ended, because Spock may discard more rows before the repair runs. "
    + "Your approval covers those rows too, but only for the nodes, tables and kinds of change shown above";
def describe_missed_commits_by_node: select(.gaps | length > 0)
  | (.gaps | map("\(.node) \(.cause)") | unique_names | join("; ")) as $gaps
  | if .complete then "  No missed or discarded commit is on record for \(.complete); \($gaps)"
    else "  No node is known to have every commit: \($gaps)" end;

(select(.changes != [] or open_questions != []) | describe_missed_commits_by_node),
(.changes | select(. != []) | [["NODE", "TABLE", "INSERTS", "UPDATES", "DELETES", "EVIDENCE"]]
  + (sort_by(.node | natural_key) | map([.node, .table, .inserts, .updates, .deletes, .evidence])) | table),
(select(needs_approval and ($is_final | not)) | "  The plan is to \(describe_proposal)", "  \(explain_open_ended)"),
(select(.questions and ($is_final | not)) | open_questions | select(. != [])
  | "  These tables stay unchanged for now, and their choices are shown afterwards: \(map(.table) | list)"),
(select($is_final) | (
  (select(needs_approval) | "    --approve \(.proposal.id)   \(describe_proposal)", "    \(explain_open_ended)"),
  (select(open_questions != []) | .doubts[]
    | "  The commits that \(.node) has \(if .origin then "missed from \(.origin)" else "discarded" end) \(.text)"),
  (open_questions[]
    | "  Undecided: \(describe_question)\(if .obstacle then "" else ", and \(.reason // "nothing proves which is right")" end)",
      (.busy | values | "    Applications keep writing \(.) of these rows. If you choose a node as the right one, you will be asked to pause the writes briefly"),
      (select(.unseen > 0) | "    Some rows changed too often to be compared, and may be equal on all nodes. To find out, pause their writes, and run the same command again"),
      (.choices | sort_by_source_node[] | describe_choice)),
  (select(.joint_choices[0].tables == (open_questions | map(select(.obstacle | not)) | length))
    | "  Or answer for all \(.joint_choices[0].tables) tables at once, which keeps their foreign keys intact:",
      ([open_questions[].choices[] | select(.is_open_ended).source] as $open_ended
        | .joint_choices | sort_by_source_node[]
        | "    --approve \(.id)   " + if .source then "\(.source) is right in all of them" else "leave them as they are" end
        + if IN(.source; $open_ended[]) then " (open-ended where marked above)" else "" end)),
  (select(is_blocked and .changes != []) | "  The changes at the top of this plan are not applied until you have decided on these tables. Those changes are the same whichever node you choose"),
  (select(open_questions != [] or needs_approval) | "  To approve choices, run the same command again with their IDs: --approve ID,ID")))
