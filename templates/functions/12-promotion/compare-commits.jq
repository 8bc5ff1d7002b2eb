# Reads {INSTANCE: {commits: ...}} with the results of list-commits.sql from two instances of one node. Prints an object
# for each of them, or nothing if one has not answered:
#   instance, other   the two ids
#   forked_after      the time of the last commit that both have, or null if the fork is older than the listed commits
#   own, received     how many of its own commits, and of those from other Spock nodes, the other instance lacks
#   is_complete       false if there may be more of them
# Both instances go on using the same transaction ids after a fork, so a commit is the same only if its time is too.
def agrees($mine; $theirs):
  $mine and $theirs and ($mine[0] == $theirs[0] or $mine[0] == null or $theirs[0] == null);
def count(condition): [.[] | select(condition)[0] | values] | unique | length;

map_values(.commits | values) | select(length == 2) | keys as [$a, $b] | . as $commits
| $commits[$a].shared_range as $of_a | $commits[$b].shared_range as $of_b

# The fork is at the lowest transaction id on which the two disagree. A transaction that was open at the fork can
# make that id lower than some that both have, so later ids are still compared one by one.
| ([$of_a + $of_b | keys_unsorted[] | select(agrees($of_a[.]; $of_b[.]) | not) | tonumber]
  | min // infinite) as $fork
| any($of_a | keys_unsorted[]; tonumber < $fork) as $is_fork_listed
| ([$of_a | to_entries[] | select(.value[0] == $of_b[.key][0]).value[0] | values | tonumber] | max) as $forked_after

| ([$a, $b], [$b, $a]) as [$instance, $other] | $commits[$instance] | .later as $later
| [.shared_range | to_entries[]
  | select((.key | tonumber) >= $fork and .value[0] != $commits[$other].shared_range[.key][0]).value]
| {$instance, $other, $forked_after, own: (count(.[1]) + $later.own),
  received: (count(.[1] | not) + $later.received), is_complete: ($later.is_complete and $is_fork_listed)}
