# The rule for "is quorum lost". Phases 1 to 4 and triage.sh apply it; watch.sh is tested against it.
# Its input lists every server as {id, state, voters}. The states are those of probe_server, and `startable` for a
# stopped member with intact data. `voters` is the member list that the server reports, or null.

def quorum_size: length / 2 | floor + 1;
def ids_in(states): map(select(.state | IN(states)).id);

# Members may disagree about who votes, so every list is counted. The inventory counts only if no member answers.
def reported_voter_lists: [.[].voters | values] as $lists | if $lists == [] then [map(.id)] else $lists end;
def list_unknown_voters: (reported_voter_lists | add | unique) - map(.id) - ["(unstarted)"];

# Counts the voters that can run, in the list that comes closest to a majority.
def count_voters:
  ids_in("running", "startable") as $can_run
  | reported_voter_lists
  | map({total: length, required: quorum_size, available: map(select(IN($can_run[])))}
    | .missing = .required - (.available | length))
  | min_by(.missing);

# `hosts` are the servers that the verdict is due to.
def assess_quorum:
  count_voters as $count
  | if ids_in("serving") != [] then {verdict: "kept", hosts: ids_in("serving")}
    elif ids_in("unknown") != [] then {verdict: "inconclusive", hosts: ids_in("unknown")}
    elif list_unknown_voters != [] then {verdict: "unknown-voter", hosts: list_unknown_voters}
    elif $count.missing <= 0 then {verdict: "electable", hosts: $count.available}
    else {verdict: "lost", hosts: $count.available} end
  | . + ($count | {required, missing,
      tally: "\(.available | length) of \(.total) voting members can run, \(.required) required"});
