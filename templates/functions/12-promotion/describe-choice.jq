# Tells the operator how to choose a primary among the diverged instances of a node. Reads the result of
# decide-hold.jq, and then the results of compare-commits.jq. Recommends an instance only if it has every
# commit that originated on the other instances. A higher timeline or WAL position is not enough, because it
# does not imply more application commits. $control_host names the host from which the scripts can stop any
# instance. It is empty on systemd, where no host can do that.
def time: if . == null then "an unknown time" else floor | todate end;
def commits($count): "\($count) commit\(if $count == 1 then "" else "s" end)";
# Describes when an instance diverged, and how many commits only that instance has.
def describe_fork: "forked after \(.forked_after | time), "
  + "\(if .is_complete then "" else "at least " end)\(commits(.own)) of its own since then"
  + if .received > 0 then " and \(.received) from other nodes" else "" end;

input as {$scope, $answered} | [inputs] as $forks
| def comparisons(condition): $forks | map(select(condition)) | select(length == ($answered | length) - 1);
[$answered[].id as $id | comparisons(.other == $id) | select(all(.is_complete and .own == 0)) | $id]
  as [$recommended]
| "WARNING: \($scope) stays read-only until you choose its primary, because each instance has, or may have, commits that another lacks:",
  ($answered[] | .id as $id
    | ((comparisons(.instance == $id) | max_by([.own, .received]) | describe_fork)
      // "its commits could not be compared") as $fork
    | ([.state.commits[]? | tonumber] | max | time) as $last
    | (($control_host | select(. != "")) // first($answered[] | select(.id != $id).host)) as $host
    | "  \($id) on \(.host): \($fork), last commit at \($last)",
      "    To keep it, run on \($host): bash recover.sh --promote \($id)"),
  if $recommended then "  Recommended: \($recommended), because no other instance has commits of its own"
  else "  There is no recommendation, because either choice may leave acknowledged commits out. Ask the application's owner" end,
  "  The data of the instances that you do not keep is set aside. To get rows out of it, see no-primary.md"
