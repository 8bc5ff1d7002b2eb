# Reads the output of get_survivor_progress as an array, and compares it for the nodes in $lost. Prints:
#   source_node   a survivor that has everything the others received from the lost nodes, or null
#   findings      a sentence for each lost node on which the survivors differ or could not be compared
def names: map(.node) | join(", ");
# Commit times are exact. Positions are not: sync events and transactions without replicated rows move them too.
def find_complete:
  if all(.last_applied) then
    (map(.last_applied | tonumber) | max) as $last | map(select(.last_applied | tonumber == $last))
  else
    (map(.lsn) | max) as $highest | [.[] | select(.lsn == $highest).last_applied | values] as $last
    | map(select(.lsn == $highest or IN(.last_applied; $last[])))
  end;
def compare($lost):
  map({node} + .progress[$lost] | .lsn = ([.lsn, .recorded_lsn] | max))
  | map(select(.lsn == null)) as $unknown | find_complete as $complete | ($complete | map(.lsn) | max) as $highest
  | def distance: if .lsn < $highest then "\($highest - .lsn) bytes of WAL behind" else "behind" end;
  if $unknown != [] then
      {incomplete: ., finding: "could not determine how much \($unknown | names) received from \($lost)"}
    elif $complete != . then
      (. - $complete) as $behind
      | {incomplete: $behind, finding: (
        "\($complete[0].node) is the most complete copy of \($lost) (last commit \($complete[0].committed_at)); "
        + ($behind | map("\(.node) is \(distance) (last commit \(.committed_at))")
          | join("; ")))}
    else empty end;

[compare($lost / "," | .[])] as $results
| {source_node: (map(.node) - [$results[].incomplete[].node])[0], findings: [$results[].finding]}
