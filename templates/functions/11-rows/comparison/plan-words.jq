# Helpers that describe and classify a repair plan. advance-comparison.sql documents the fields of a plan.
include "natural-order";

# Formats a number with its noun, such as "2 rows".
def count($noun): "\(.) \($noun)\(if . == 1 then "" else "s" end)";
# Formats an array as a short list, such as "a, b, c and 2 more".
def list: (.[:3] | join(", ")) + if length > 3 then " and \(length - 3) more" else "" end;
# Describes the totals of a list of row changes, such as "2 inserts, 1 delete".
def describe_counts: . as $all
  | [("insert", "update", "delete") as $noun | [$all[]["\($noun)s"]] | add
    | select(. > 0) | count($noun)] | join(", ");
# Describes row changes for each node, such as "n1 (2 inserts) and n2 (1 delete)".
def describe_by_node: group_by(.node | natural_key) | map("\(.[0].node) (\(describe_counts))") | join(" and ");
# Says why the operator must decide what to do with a table. Such a table is called a "question". If the
# table could not be compared, its field `obstacle` has the reason, and is returned as it is.
def describe_question: .obstacle
  // if .rows == 0 then "the nodes agree on \(.table), but may all lack some of its writes"
    elif .unseen == .rows then "\(.rows | count("row")) of \(.table) changed too often to be compared"
    else "the nodes differ in \(.rows | count("row")) of \(.table)" end;
# The tables on which the operator has yet to decide.
def open_questions: [.questions[] | select(.answer == null and (.is_expected | not))];
# Whether the whole repair must wait for the operator's decision on a table.
def is_blocked: any(open_questions[]; .is_blocking);
# The tables that applications must stop writing to for a moment.
def tables_to_pause: [.questions[] | select(.needs_pause).table];
def needs_approval: .proposal != null and (.proposal.is_approved | not);
