# Helpers that describe and classify a repair plan. advance-comparison.sql documents the fields of a plan.
include "natural-order";

def count($noun): "\(.) \($noun)\(if . == 1 then "" else "s" end)";
def list: (.[:3] | join(", ")) + if length > 3 then " and \(length - 3) more" else "" end;
def describe_counts: . as $all
  | [("insert", "update", "delete") as $noun | [$all[]["\($noun)s"]] | add
    | select(. > 0) | count($noun)] | join(", ");
def describe_by_node: group_by(.node | natural_key) | map("\(.[0].node) (\(describe_counts))") | join(" and ");
# Describes a "question": a table on which the operator must decide. `obstacle` is set if the table could not be
# compared, and says why.
def describe_question: .obstacle
  // if .rows == 0 then "the nodes agree on \(.table), but may all lack some of its writes"
    elif .unseen == .rows then "\(.rows | count("row")) of \(.table) changed too often to be compared"
    else "the nodes differ in \(.rows | count("row")) of \(.table)" end;
def open_questions: [.questions[] | select(.answer == null and (.is_expected | not))];
def is_blocked: any(open_questions[]; .is_blocking);
def tables_to_pause: [.questions[] | select(.needs_pause).table];
def needs_approval: .proposal != null and (.proposal.is_approved | not);
