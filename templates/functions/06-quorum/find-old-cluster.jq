# Finds the servers that still run the old cluster. Prints `HOST serving` if a server's etcd has a leader,
# and `HOST unknown` if it may have one. $voters lists the voting members of the restored cluster. The input
# has one line for each other server, from describe_server.
include "quorum-rule";
include "split-brain-rule";
[inputs | split(" ") as [$id, $state, $_, $reported, $has_leader]
  | {$id, $state, voters: (($reported // "") / ","), reportsNoLeader: ($has_leader == "no")}]
| find_other_cluster({members: [$voters | splits("[ ,\n]")]}) | to_entries[] | "\(.value[]) \(.key)"
