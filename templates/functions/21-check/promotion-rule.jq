# Decides the rule by which phase 3 treats each database node with replicas.
#
# The etcd data here may have missed a Patroni failover, and restoring it could then promote a former primary and
# discard newer commits. So the rule is `keep-primaries` only if nothing suggests a missed failover, and a network
# partition is ruled out. Otherwise it is `hold-all`. From this host, a partition followed by a failure looks
# exactly like a plain power failure, so only the operator can rule it out. That never overrides evidence.

def own: .host as $host | .servers[] | select(.id == $host);
def other_servers: .host as $host | .servers[] | select(.id != $host);
def has_mark($mark): any(.marks[]; . == $mark);
def own_revision: own.revision // .data.fileRevision;
def survivors: [other_servers | select(.state == "running" or has_mark("stopped")).id];
def running_clients: [.clients[] | select(.state == "running").id];

# What is restored. The inventory may name a snapshot, which is used if it is newer than the data here.
def restore_source:
  if .source != "local" then .source
  elif .backup != null and .backup.revision > (own_revision // 0) then "freshest"
  else "own" end;

# The revision at which etcd here lost its leader, or null if it may have missed something before that. A member
# which reports that it has no leader has been running since it last had one, because a member that restarts
# without quorum serves no clients. Phase 1 stops etcd, so a later check inherits the result, as long as the
# revision has not grown.
def leaderless_revision:
  .earlier.promotion.currentRevision as $earlier
  | if .source == "local" and (own | .reportsNoLeader and (has_mark("moved") | not)) then own.revision
    elif $earlier != null and (.source == "restored" or (own_revision | . != null and . <= $earlier)) then $earlier
    else null end;

def could_absent_servers_elect_leader:
  (if own.voters == [] then [.servers[].id] else own.voters end) as $voters
  | ($voters - [.host, (.servers[] | select(.state == "running").id)] | length) * 2 > ($voters | length);

# A request to hold lasts for the whole recovery, once that has begun.
def is_hold_requested:
  .options["--hold-promotions"] or (.earlier.wasHoldRequested and .progress.state != "none");

# Why the data may have missed a failover, or null.
def reason_to_hold:
  leaderless_revision as $revision
  | if restore_source | IN("backup", "freshest") then "backup"
    elif is_hold_requested then "requested"
    elif $revision == null and own.reportsNoLeader and own.revision == null then "unread"
    elif $revision == null then "restarted"
    elif .leaderSeenAt != null and $revision <= .leaderSeenAt then "leader-seen"
    elif could_absent_servers_elect_leader and .options["--no-partition"] == null then "partition"
    else null end;

# A client host counts as lost without fencing, because Patroni demotes a primary with replicas when it loses
# contact with etcd. One that answers, although its Control Plane does not, may have rebooted: it is in no list.
def promotion:
  reason_to_hold as $reason
  | if $reason != null then {rule: "hold-all", $reason, currentRevision: null, runningHosts: [], lostHosts: []}
    else {rule: "keep-primaries", $reason, currentRevision: leaderless_revision,
      runningHosts: ([.host] + survivors + running_clients),
      lostHosts: ([other_servers.id] - survivors + [.clients[] | select(.state == "silent").id])} end;
