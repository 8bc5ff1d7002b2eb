# The rule that detects split brain, for triage.sh, recover.sh, promotions and verification. The input lists
# servers as in quorum-rule.jq, which has to be included first. Each may also have its etcd `clusterId`, and
# `reportsNoLeader` if it has said that it has no leader.

# Lists the servers outside $cluster that have a leader of their own (`serving`), or may have one (`unknown`).
# $cluster has its `clusterId` and the names of its `members`, as far as they are known. The ID alone is not enough,
# because etcd's --force-new-cluster keeps it. A member that answers only on its peer port has either restarted
# without a leader, or is slow. It can have a leader only if most of its voting members are up.
def find_other_cluster($cluster):
  map(select((.clusterId and $cluster.clusterId and .clusterId != $cluster.clusterId)
    or ($cluster.members and (.id | IN($cluster.members[]) | not))))
  | ids_in("serving", "running", "unknown") as $up
  | def has_majority: (.voters - (.voters - $up) | length) >= (.voters | quorum_size);
    def may_have_leader: .state == "unknown" or (.state == "running" and (.reportsNoLeader | not) and has_majority);
  {serving: ids_in("serving"), unknown: map(select(may_have_leader).id)};
