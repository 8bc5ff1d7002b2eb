# Builds the result of a row comparison, which is saved in etcd for later runs. Reads the comparison's input and its
# last repair plan. $blocker says why the plan was not applied, or is empty if it was. The result has these fields:
#   run                        the run of the repair script that produced this result
#   findings, remarks          sentences on what is left to do, and on the differences that are left on purpose
#   changes, plan_id           the row changes that are still to be made, and the ID that approves the proposed ones
#   questions                  the tables on which the operator has yet to decide
#   is_unfinished, is_total    whether the comparison ran out of time, and whether it was to cover all tables
#   tables                     the tables to compare again
#   gaps                       why nodes may lack commits. This is kept as long as rows differ, because the
#                              original evidence is deleted
#   checked                    {NODE: TIME}: the comparison covers the transactions that Spock discarded on
#                              NODE up to TIME
#   notes                      the saved warnings about missing rows that the comparison has covered
#   accepted                   the differences that the operator has decided to leave: see accept-differences.sql
include "plan-words";

# Returns the entries of `gaps` (why nodes may lack commits) that concern a table that still differs.
def remaining_missed_commits: (INDEX(.changes[].table, open_questions[].table; .) + .accepted) as $differing
  | [.gaps[]? | select(if .name then $differing[.name] else $differing != {} end)];

# The operator can accept rows that differ, and each such row is remembered by a hash, its "fingerprint".
# Shortens the list of fingerprints if it is too long for the single psql argument that the next comparison
# passes it in. Keeps one hash for each table, or none. At worst, the operator must accept the rows again.
def shorten_fingerprints:
  def shorten(rule): if (tojson | length) > 30000 then (.[] | objects) |= rule else . end;
  shorten(map_values(.[:1])) | shorten({});

input as $request | input
| if .is_planned | not then
    $request + {is_unfinished: true, findings: ["\(.waiting | if . == [] then "the rows that differ" else list end) "
      + "could not be compared in time: run bash recover.sh to go on, with --compare-for SECONDS for more time"]}
    | {database, run, checked, tables, accepted, gaps: .earlier_gaps, is_total, is_unfinished, findings}
  else {
    database: $request.database, run: $request.run, accepted: (.accepted // {} | shorten_fingerprints),
    changes, plan_id: .proposal.id, questions: (open_questions | map(del(.lookup))),
    notes: $request.notes,
    checked: ($request.checked + if $blocker == "" then .checked else {} end),
    gaps: (if $blocker == "" then remaining_missed_commits else $request.earlier_gaps end),
    tables: ([.changes[].table, open_questions[].table] + tables_to_pause - ["the schema"] | unique),
    findings: [
      (select($blocker != "" and .changes != []) | "changes are pending on \(.changes | describe_by_node): \($blocker)"),
      (tables_to_pause | select(. != []) | "the writes to \(list) have to pause: bash recover.sh says when"),
      (open_questions[] | "\(describe_question): bash recover.sh shows the choices")],
    remarks: ["compared \(.compared) of its \(.tables | count("replicated table"))"
        + if .compared == .tables or $request.is_total then ""
          else ". To compare all, run: bash recover.sh --compare \($request.database)" end,
      (.questions[] | select(.answer == "leave it") | "\(describe_question), which you have accepted"),
      (.questions[] | select(.answer == null and .is_expected) | describe_question
        + if .obstacle then "" else ", which may be intended: it has no key, a row filter, or deletes that stay local" end)]
  } end
