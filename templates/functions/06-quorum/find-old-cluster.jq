# Reads a line from describe_server for each server that is not among the $voters of the restored cluster. Prints
# `HOST serving` for each that runs the old cluster, and `HOST unknown` for each that may.
include "quorum-rule";
include "split-brain-rule";
[inputs | split(" ") as [$id, $state, $_, $reported, $has_leader]
  | {$id, $state, voters: (($reported // "") / ","), reportsNoLeader: ($has_leader == "no")}]
| find_other_cluster({members: [$voters | splits("[ ,\n]")]}) | to_entries[] | "\(.value[]) \(.key)"
