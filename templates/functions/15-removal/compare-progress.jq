# Compares how much each surviving node has received from the lost nodes in $lost. Reads the output of
# get_survivor_progress as an array, and prints:
#   source_node   the survivor to copy from, which is behind no other survivor. If there is none, this is
#                 null. But if the differences will be repaired ($will_repair), any survivor will do
#   losses        the periods whose commits each survivor has missed, or null if that could not be determined
#   findings      one sentence for each lost node whose commits the survivors may not all have received
# Decides: which survivor is copied.
def names: map(.node) | join(", ");
# Returns the time of the last commit that a survivor has received from a lost node.
def last_commit: (.last_applied | values | tonumber | floor | todate) // .committed_at;
# Selects the surviving nodes that have received the most commits from a lost node. Compares commit timestamps if
# every survivor has one, and otherwise LSNs. LSNs are less exact, because they also advance with Spock's sync
# events and with transactions that replicate no rows.
def most_complete:
  if all(.last_applied) then
    (map(.last_applied | tonumber) | max) as $last | map(select(.last_applied | tonumber == $last))
  else
    (map(.lsn) | max) as $highest | [.[] | select(.lsn == $highest).last_applied | values] as $last
    | map(select(.lsn == $highest or IN(.last_applied; $last[])))
  end;
# Returns the period in which a survivor has missed commits of the lost node $origin.
def describe_loss($origin; $complete): {node, $origin, after: (.received_at_least // 0 | tonumber),
  before: ($complete | map(.received_until // 0 | tonumber) | max)};
# Compares what the survivors have received from one lost node. Returns nothing if they all have the same.
def compare($lost):
  map({node} + .progress[$lost] | .lsn = ([.lsn, .recorded_lsn] | max))
  | map(select(.lsn == null)) as $unknown | most_complete as $complete | ($complete | map(.lsn) | max) as $highest
  | def distance: if .lsn < $highest then "\($highest - .lsn) bytes of WAL behind" else "behind" end;
  if $unknown != [] then
      {incomplete: ., is_unknown: true, finding: "could not determine how much \($unknown | names) received from \($lost)"}
    elif $complete != . then
      (. - $complete) as $behind
      | {incomplete: $behind, losses: ($behind | map(describe_loss($lost; $complete))), finding: (
        "\($complete[0].node) is the most complete copy of \($lost) (last commit \($complete[0] | last_commit)); "
        + ($behind | map("\(.node) is \(distance) (last commit \(last_commit))")
          | join("; ")))}
    else empty end;

[compare($lost / "," | .[])] as $results
| {source_node: ((map(.node) - [$results[].incomplete[].node])[0] // (select($will_repair) | .[0].node) // null),
  findings: [$results[].finding],
  losses: (if any($results[]; .is_unknown) then null else [$results[].losses[]] end)}
