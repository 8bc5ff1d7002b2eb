# Decides from the facts whether quorum is lost, by the same rules as phase 1.

def quorum_size: length / 2 | floor + 1;
def servers_in(states): [.hosts[] | select(.etcd | IN(states)).id];
def servers: [.hosts[] | select(.mode == "server").id];
def inconclusive_servers: servers - servers_in("leader", "no-leader", "silent", "closed");

# Members may disagree about who votes, so there is one list for each. The inventory counts only if none responds.
def voter_lists:
  [.hosts | sort_by(.etcd != "leader")[].voters | values] as $reported
  | if $reported != [] then $reported elif servers_in("leader") != [] then [servers_in("leader")] else [servers] end;

# A member that was added but never started has no name.
def unknown_voters: (voter_lists | add | unique) - servers - [""];

# With wrong ports in the inventory, a healthy cluster would be silent too.
def may_run_on_other_ports:
  (.own.etcd | IN("silent", "closed")) and .own.api != "409"
  and (.service_state == "running" or .is_misconfigured or .data.inUse != false
    or (.service_state == null and .data.state == "absent"));

def verdict_with_leader:
  ([.hosts[] | select(.etcd == "leader").clusterId | values] | unique) as $clusters
  | (voter_lists[0] | length) as $voters
  | if ($clusters | length) > 1 then
      ["split", "Split brain: etcd clusters \($clusters | join(" and ")) each have a leader. Stop the old one now."]
    elif servers_in("leader") == servers then ["kept", "Quorum is intact. There is nothing to recover."]
    elif $voters >= (servers | quorum_size) then
      ["kept", "Quorum is intact. If a recovery is in progress, run bash recover.sh --status. "
        + "Otherwise start the servers that are down: they rejoin automatically."]
    else ["unclear", "There is a leader, but the cluster has only \($voters) of \(servers | length) voting members, so a "
      + "recovery may be in progress. Run bash recover.sh --status."] end;

def verdict_without_leader:
  (servers_in("no-leader") + [select(.data.state | IN("stopped", "copy")) | $host]) as $available
  | (voter_lists | map({total: length, required: quorum_size, available: map(select(IN($available[]))) | length})
      | min_by(.required - .available)) as $count
  | "\($count.available) of \($count.total) voting members can run, \($count.required) required" as $tally
  | if ($is_root or $has_certificates) | not then
      ["unclear", "Quorum state unknown: only root can read the etcd certificates. Run triage.sh as root."]
    elif unknown_voters != [] then
      ["unclear", "Quorum state unknown: this bundle cannot probe \(unknown_voters | join(", ")). Use a current bundle."]
    elif may_run_on_other_ports then
      ["unclear", "Quorum state unknown: the local Control Plane may be running, but does not respond on the ports in "
        + "the inventory. If it has just started, wait a minute. Otherwise check the inventory."]
    elif inconclusive_servers - (voter_lists | add) != inconclusive_servers then
      ["unclear", "Quorum state unknown. " + if $has_certificates then "Run triage.sh again in 15 s, with --limit 10."
        else "This host has no etcd certificates: run triage.sh on a server that is up." end]
    elif $count.available >= $count.required then
      ["unclear", "No leader, but \($tally). Do not recover: start them and check that they can reach each other."]
    else ["lost", "Quorum lost: \($tally). If you can start \($count.required - $count.available) more with intact data, "
      + "no recovery is needed."
      + if (servers_in("silent", "closed") - [$host] | length) < $count.required then ""
        else " The others could still have quorum behind a network partition: make sure that they are off." end] end;

def verdict:
  (if servers_in("leader") != [] then verdict_with_leader else verdict_without_leader end) as [$state, $words]
  | voter_lists[0] | {$state, $words, servers: length, quorum: quorum_size};
