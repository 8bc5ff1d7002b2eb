# Decides the rule by which phase 3 treats each database node with replicas.
#
# The etcd data here may have missed a Patroni failover, and restoring it could then promote a former primary and
# discard newer commits. So the rule is `keep-primaries` only if nothing suggests a missed failover, and a network
# partition is ruled out. Otherwise it is `hold-all`. From this host, a partition followed by a failure looks
# exactly like a plain power failure, so only the operator can rule it out. Evidence of a missed failover overrides
# that answer.

def own: .host as $host | .servers[] | select(.id == $host);
def other_servers: .host as $host | .servers[] | select(.id != $host);
def has_flag($flag): any(.marks[]; . == $flag);
def own_revision: own.revision // .data.fileRevision;
def survivors: [other_servers | select(.state == "running" or has_flag("stopped")).id];
def running_clients: [.clients[] | select(.state == "running").id];

# Which data is restored. If the inventory names a snapshot that seems newer than the local etcd data, the result is
# "freshest": phase 1 then uses whichever of the two proves to be newer.
def restore_source:
  if .source != "local" then .source
  elif .backup != null and .backup.revision > (own_revision // 0) then "freshest"
  else "own" end;

# The revision at which the local etcd lost its leader, or null if it may have missed changes before that. A member
# that restarts without quorum does not answer clients, so one that answers "no leader" has been running since it
# last had a leader. Phase 1 stops etcd, so a later check reuses the earlier result, unless the revision has grown.
def leaderless_revision:
  .earlier.promotion.currentRevision as $earlier
  | if .source == "local" and (own | .reportsNoLeader and (has_flag("moved") | not)) then own.revision
    elif $earlier != null and (.source == "restored" or (own_revision | . != null and . <= $earlier)) then $earlier
    else null end;

def could_absent_servers_elect_leader:
  (if own.voters == [] then [.servers[].id] else own.voters end) as $voters
  | ($voters - [.host, (.servers[] | select(.state == "running").id)] | length) * 2 > ($voters | length);

# Once a recovery has begun with --hold-promotions, later attempts at phase 1 keep that option.
def is_hold_requested:
  .options["--hold-promotions"] or (.earlier.wasHoldRequested and .progress.state != "none");

# The reason why the restored etcd data may have missed a Patroni failover, or null if there is none.
def reason_to_hold:
  leaderless_revision as $revision
  | if restore_source | IN("backup", "freshest") then "backup"
    elif is_hold_requested then "requested"
    elif $revision == null and own.reportsNoLeader and own.revision == null then "unread"
    elif $revision == null then "restarted"
    elif .leaderSeenAt != null and $revision <= .leaderSeenAt then "leader-seen"
    elif could_absent_servers_elect_leader and .options["--no-partition"] == null then "partition"
    else null end;

# The promotion rule, with the hosts that are known to be running or lost. A client host that does not answer counts
# as lost without fencing, because Patroni demotes a primary with replicas when it loses etcd. A client host whose
# machine answers while its Control Plane does not may have rebooted, so it counts as neither running nor lost.
def promotion:
  reason_to_hold as $reason
  | if $reason != null then {rule: "hold-all", $reason, currentRevision: null, runningHosts: [], lostHosts: []}
    else {rule: "keep-primaries", $reason, currentRevision: leaderless_revision,
      runningHosts: ([.host] + survivors + running_clients),
      lostHosts: ([other_servers.id] - survivors + [.clients[] | select(.state == "silent").id])} end;
