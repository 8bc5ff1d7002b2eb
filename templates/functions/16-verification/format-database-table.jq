# Formats an array of rows, with one line for each thing that is left to do.
include "database-status";

[["DATABASE", "STATUS", "PRIMARIES", "REPLICAS", "REPLICATION", "LEFT TO DO"],
  (.[] | (.problems + .unknowns + .notes) as $items
    | [.id, status, (.primaries, .replicas, .replication | . // "?"), $items[0] // "nothing"],
      ($items[1:][] | ["", "", "", "", "", .]))]
| (transpose | map(map(length) | max + 2)) as $widths
| .[] | [range(5) as $i | .[$i] + " " * ($widths[$i] - (.[$i] | length))] + [.[5]] | add
