# The rule that detects split brain, for triage.sh, recover.sh, promotions and verification. Include
# quorum-rule.jq first. The input is that file's list of servers, with two optional fields: `clusterId`
# (etcd's cluster ID), and `reportsNoLeader` (the server has said that it has no leader).

# Lists the servers outside $cluster that have their own leader (`serving`), or may have one (`unknown`). A
# server is outside if its cluster ID differs, or if $cluster.members lacks its name. The ID alone is not
# enough, because etcd keeps it on --force-new-cluster. A server that answers only on its peer port may have a
# leader and just be slow. So it counts as `unknown` if a majority of its voting members is up.
def find_other_cluster($cluster):
  map(select((.clusterId and $cluster.clusterId and .clusterId != $cluster.clusterId)
    or ($cluster.members and (.id | IN($cluster.members[]) | not))))
  | ids_in("serving", "running", "unknown") as $up
  | def has_majority: (.voters - (.voters - $up) | length) >= (.voters | quorum_size);
    def may_have_leader: .state == "unknown" or (.state == "running" and (.reportsNoLeader | not) and has_majority);
  {serving: ids_in("serving"), unknown: map(select(may_have_leader).id)};
