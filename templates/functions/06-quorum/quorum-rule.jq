# The rule that decides whether quorum is lost, for phases 1 to 4 and triage.sh.
# watch.sh has its own version of the rule, and tests check that the two agree.
# The input lists every server as {id, state, voters}. `state` is a result of probe_server, or `startable` for a
# stopped member with intact data. `voters` is the list of voting members that the server reports, or null.
# Decides: whether etcd may be restored.

# Returns how many members of the input list make a majority.
def quorum_size: length / 2 | floor + 1;
# Returns the IDs of the servers that are in any of the given states.
def ids_in(states): map(select(.state | IN(states)).id);

# Returns each server's list of voting members, because the servers can disagree. If no server reports a list,
# returns the inventory's servers as the only list.
def reported_voter_lists: [.[].voters | values] as $lists | if $lists == [] then [map(.id)] else $lists end;
# Returns the voting members that are not in the inventory.
def list_unknown_voters: (reported_voter_lists | add | unique) - map(.id) - ["(unstarted)"];

# Counts the voting members that can run. If the servers report different member lists, this uses the list
# with the best chance of a majority. A majority in any one list means that quorum is not lost.
def count_voters:
  ids_in("running", "startable") as $can_run
  | reported_voter_lists
  | map({total: length, required: quorum_size, available: map(select(IN($can_run[])))}
    | .missing = .required - (.available | length))
  | min_by(.missing);

# Decides whether quorum is lost. Returns the `verdict`, and in `hosts` the servers that it is based on.
# The verdict is `lost` only if all of these are true:
# - No server reports a leader, and no server's state is `unknown`.
# - Every voting member is in the inventory.
# - Too few members can run to elect a leader.
def assess_quorum:
  count_voters as $count
  | if ids_in("serving") != [] then {verdict: "kept", hosts: ids_in("serving")}
    elif ids_in("unknown") != [] then {verdict: "inconclusive", hosts: ids_in("unknown")}
    elif list_unknown_voters != [] then {verdict: "unknown-voter", hosts: list_unknown_voters}
    elif $count.missing <= 0 then {verdict: "electable", hosts: $count.available}
    else {verdict: "lost", hosts: $count.available} end
  | . + ($count | {required, missing,
      tally: "\(.available | length) of \(.total) voting members can run, \(.required) required"});
