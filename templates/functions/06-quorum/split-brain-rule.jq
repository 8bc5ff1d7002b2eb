# The rule that detects split brain, for triage.sh, recover.sh, promotions and verification. Include
# quorum-rule.jq first. The input is that file's list of servers, with two optional fields: `clusterId`
# (etcd's cluster ID), and `reportsNoLeader` (the server has said that it has no leader).
# Decides: whether a second cluster is running.

# Looks for a second etcd cluster besides $cluster. Returns the outside servers that have a leader
# (`serving`) or may have one (`unknown`). A server is outside if it has another cluster ID, or is missing
# from $cluster.members. Both tests are needed, because --force-new-cluster keeps the cluster ID.
# A server that answers only on its peer port may just be slow to show its leader. So it counts as `unknown`
# if a majority of its voting members is up.
def find_other_cluster($cluster):
  map(select((.clusterId and $cluster.clusterId and .clusterId != $cluster.clusterId)
    or ($cluster.members and (.id | IN($cluster.members[]) | not))))
  | ids_in("serving", "running", "unknown") as $up
  | def has_majority: (.voters - (.voters - $up) | length) >= (.voters | quorum_size);
    def may_have_leader: .state == "unknown" or (.state == "running" and (.reportsNoLeader | not) and has_majority);
  {serving: ids_in("serving"), unknown: map(select(may_have_leader).id)};
