# The rule that decides whether quorum is lost, for phases 1 to 4 and triage.sh.
# watch.sh has its own version of the rule, and tests check that the two agree.
# The input lists every server as {id, state, voters}. `state` is a result of probe_server, or `startable` for a
# stopped member with intact data. `voters` is the list of voting members that the server reports, or null.

def quorum_size: length / 2 | floor + 1;
# Returns the IDs of the servers that are in any of the given states.
def ids_in(states): map(select(.state | IN(states)).id);

# Returns each server's list of voting members, because the servers can disagree. If no server reports a list,
# returns the inventory's servers as the only list.
def reported_voter_lists: [.[].voters | values] as $lists | if $lists == [] then [map(.id)] else $lists end;
# Returns the voting members that are not in the inventory.
def list_unknown_voters: (reported_voter_lists | add | unique) - map(.id) - ["(unstarted)"];

# Counts the voting members that can run. Servers may report different member lists, and quorum is lost only
# if no list has a majority. So this uses the list that is closest to a majority.
def count_voters:
  ids_in("running", "startable") as $can_run
  | reported_voter_lists
  | map({total: length, required: quorum_size, available: map(select(IN($can_run[])))}
    | .missing = .required - (.available | length))
  | min_by(.missing);

# Decides whether quorum is lost. `hosts` lists the servers that cause the verdict. The verdict `lost`
# requires:
# - No server has a leader, or may have one.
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
