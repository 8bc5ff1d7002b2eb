# Decides whether phase 3 keeps the primary of each database node with replicas, or holds all such nodes.
#
# The local etcd data may have missed a Patroni failover. Restoring it could then promote a former primary,
# and discard newer commits. So the rule is `hold-all` by default. It is `keep-primaries` if nothing suggests
# a missed failover, and a network partition is ruled out.
# Only the operator can rule out a partition, because from this host it can look like a power failure.
# Evidence of a missed failover overrides what the operator says.
# Decides: whether a replica may be promoted without being compared.

# Returns this host's entry in the list of servers.
def own: .host as $host | .servers[] | select(.id == $host);
def other_servers: .host as $host | .servers[] | select(.id != $host);
def has_flag($flag): any(.marks[]; . == $flag);
def own_revision: own.revision // .data.fileRevision;
# The other servers that are known to be up: their etcd runs, or this recovery has stopped it.
def survivors: [other_servers | select(.state == "running" or has_flag("stopped")).id];
def running_clients: [.clients[] | select(.state == "running").id];

# Says which data is restored, such as "own" for this host's etcd data. "freshest" means that the inventory
# names a backup that seems newer than this host's data. Phase 1 then compares the two, and uses the newer.
def restore_source:
  if .source != "local" then .source
  elif .backup != null and .backup.revision > (own_revision // 0) then "freshest"
  else "own" end;

# Returns the revision at which this host's etcd lost its leader, provided that this etcd never went down.
# Otherwise returns null, because it may have missed changes. The answer "no leader" proves that etcd stayed
# up, because a member that restarts without quorum does not answer on its client port. Once phase 1 has
# stopped etcd, the revision from the earlier attempt is returned, unless the data has since advanced.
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

# Returns the promotion rule. `hold-all` holds every node with replicas. `keep-primaries` has two lists:
#   runningHosts   a primary on one of these hosts stays the primary
#   lostHosts      the instances on these hosts are quarantined, or their nodes are held
# With `mayFailOver`, a replica that has caught up is promoted without waiting for the lost hosts. That takes
# --no-partition even if the absent servers were too few to elect a leader, because a lost primary may still
# have acknowledged commits that it never sent.
# A client host that does not answer counts as lost. It needs no fencing, because without etcd, Patroni
# demotes any primary that has replicas. If only its Control Plane is down, a client host is in neither
# list: it is not lost, but it may have rebooted.
def promotion:
  reason_to_hold as $reason
  | {$reason, mayFailOver: ($reason == null and .options["--no-partition"] != null)}
  + if $reason != null then {rule: "hold-all", currentRevision: null, runningHosts: [], lostHosts: []}
    else {rule: "keep-primaries", currentRevision: leaderless_revision,
      runningHosts: ([.host] + survivors + running_clients),
      lostHosts: ([other_servers.id] - survivors + [.clients[] | select(.state == "silent").id])} end;
