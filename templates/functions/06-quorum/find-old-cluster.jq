# Finds the servers that still run the old cluster. Reads a line from describe_server for each server outside
# the restored cluster, whose voting members are $voters. Prints `HOST serving` if a server has a leader, and
# `HOST unknown` if it may have one.
include "quorum-rule";
include "split-brain-rule";
[inputs | split(" ") as [$id, $state, $_, $reported, $has_leader]
  | {$id, $state, voters: (($reported // "") / ","), reportsNoLeader: ($has_leader == "no")}]
| find_other_cluster({members: [$voters | splits("[ ,\n]")]}) | to_entries[] | "\(.value[]) \(.key)"
