# Decides whether quorum is lost, with the same rule as phase 1 (quorum-rule.jq), and puts the verdict into words.

# Lists the servers whose etcd is in one of the given states.
def servers_in(states): [.hosts[] | select(.etcd | IN(states)).id];
def servers: [.hosts[] | select(.mode == "server").id];

# Converts the probe results into the servers' states, as input for quorum-rule.jq. An etcd learner counts
# only as "running", never as "serving", because a learner keeps reporting a leader that is gone.
def server_states:
  (.data.state | IN("stopped", "copy")) as $has_data
  | [.hosts[].voters[]?] as $voters
  | .hosts | sort_by(.etcd != "leader") | map(select(.mode == "server") | {
      id,
      state: (if .etcd == "leader" then "serving"
        elif .etcd == "no-leader" or (.voters != null and (.id | IN($voters[]) | not)) then "running"
        elif .etcd | IN("silent", "closed") | not then "unknown"
        elif .id == $host and $has_data then "startable"
        else "unreachable" end),
      voters: (.voters | if . == null then null else map(sub("^$"; "(unstarted)")) end)
    });

# Returns the lists of voting members that the servers report. Servers that have a leader come first.
def voter_lists:
  if all(.hosts[]; .voters == null) and servers_in("leader") != [] then [servers_in("leader")]
  else server_states | reported_voter_lists end;
# Lists the voting members that are missing from the inventory.
def unknown_voters: server_states | list_unknown_voters;

# True if this host's etcd does not respond, but may be running on other ports than the inventory says. A
# healthy cluster would then look unreachable, which must not be mistaken for quorum loss.
def may_run_on_other_ports:
  (.own.etcd | IN("silent", "closed")) and .own.api != "409"
  and (.service_state == "running" or .is_misconfigured or .data.inUse != false
    or (.service_state == null and .data.state == "absent"));

# Lists the servers that have an etcd leader. Each gets `outsiders`: the servers in another cluster.
# Only a host that reports an etcd cluster ID counts. A working API is not enough, because a former server
# may now be a client host.
# A member list with an unnamed member is ignored. That member is still joining, and could be any server.
def serving_members:
  [.hosts[] | select(.etcd == "leader" and .clusterId)
    | {id, state: "serving", clusterId, voters, members: [.members[].name]}
    | if .members == [] or any(.members[]; IN(null, "")) then .members = null else . end] as $serving
  | $serving | map(. as $own | .outsiders = ($serving | find_other_cluster($own).serving));

# In a split brain, lists the servers of the old cluster. Their member lists give them away: they still
# include the recovery host. The restored cluster's list, by contrast, omits the old cluster's servers.
def old_cluster_hosts:
  serving_members as $serving
  | [$serving[] | . as $own
    | select(any($serving[]; any(.outsiders[]; . == $own.id) and IN(.id; $own.voters[]?))).id]
  | if length == ($serving | length) then [] else . end;

def describe_cluster_that_has_leader:
  (serving_members | group_by(.outsiders) | map(map(.id) | join(", ")) | sort) as $clusters
  | (voter_lists[0] | length) as $voters
  | if any(serving_members[]; .outsiders != []) then
      ["split", "Split brain: \($clusters | join(" and ")) run separate etcd clusters, each with a leader. "
        + (old_cluster_hosts | if . == [] then "Stop the old one now."
          else "The old cluster is on \(join(", ")): run bash recover.sh there now, or power them off." end)]
    elif servers_in("leader") == servers then ["kept", "Quorum is intact. There is nothing to recover."]
    elif $voters >= (servers | quorum_size) then
      ["kept", "Quorum is intact. If a recovery is in progress, run bash recover.sh --status. "
        + "Otherwise start the servers that are down: they rejoin automatically. "
        + "If one cannot start, run bash recover.sh on a healthy server."]
    else ["unclear", "There is a leader, but the cluster has only \($voters) of \(servers | length) voting members, so a "
      + "recovery may be in progress. Run bash recover.sh --status."] end;

def describe_leaderless_cluster($quorum):
  if ($is_root or $has_certificates) | not then
    ["unclear", "Quorum state unknown: only root can read the etcd certificates. Run triage.sh as root."]
  elif unknown_voters != [] then
    ["unclear", "Quorum state unknown: this bundle cannot probe \(unknown_voters | join(", ")). Use a current bundle."]
  elif may_run_on_other_ports then
    ["unclear", "Quorum state unknown: the local Control Plane may be running, but does not respond on the ports in "
      + "the inventory. If it has just started, wait a minute. Otherwise check the inventory."]
  elif $quorum.verdict == "lost" then
    ["lost", "Quorum lost: \($quorum.tally). If you can start \($quorum.missing) more with intact data, "
      + "no recovery is needed."
      + if (servers_in("silent", "closed") - [$host] | length) < $quorum.required then ""
        else " The others could still have quorum behind a network partition: make sure that they are off." end]
  elif $quorum.verdict == "electable" then
    ["unclear", "No leader, but \($quorum.tally). Do not recover: start them and check that they can reach each other."]
  else
    ["unclear", "Quorum state unknown. " + if $has_certificates then "Run triage.sh again in 15 s, with --limit 10."
      else "This host has no etcd certificates: run triage.sh on a server that is up." end] end;

# Returns whether quorum is intact or lost, with a sentence for the operator.
def verdict:
  (server_states | assess_quorum) as $quorum
  | (if $quorum.verdict == "kept" then describe_cluster_that_has_leader
    else describe_leaderless_cluster($quorum) end) as [$state, $words]
  | voter_lists[0] | {$state, $words, servers: length, quorum: quorum_size};
