# Formats the result of jq_list_nodes or jq_list_local_nodes as the lines of a table.
def format_node_table:
  def cell: if . == null or . == "" then "-" else . end;
  select(. != []) | .[0].seen_on as $only_host
  | [["NODE", "STATE", "PRIMARY", "REPLICAS", "WAITS FOR"],
    (.[] | [.node, .state, .primary, (.replicas | join(",")), .waits_for] | map(cell))]
  | (transpose | map(map(length) | max + 2)) as $widths
  | (.[] | [range(4) as $i | .[$i] + " " * ($widths[$i] - (.[$i] | length))] + [.[4]] | add),
    ($only_host | values | "That table has only the instances on \(.), because etcd cannot be read from here");
