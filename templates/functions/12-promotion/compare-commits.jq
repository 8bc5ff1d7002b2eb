# Finds where the histories of two instances of one node have forked, and counts the commits on each side. Reads
# {INSTANCE: {commits: ...}}, the results of list-commits.sql. Prints nothing if either result is missing.
# Otherwise prints an object for each instance:
#   instance, other   the ids of this instance and of the other one
#   forked_after      the time of the last commit that both have, or null if the fork is older than the listed commits
#   own, received     how many commits only this instance has: those made on it, and those from other Spock nodes
#   is_complete       false if there may be more such commits than were counted
# `agrees` tests whether both instances have the same commit under one transaction id. It compares the
# commit times, because after a fork the instances use the same ids for different commits.
# Decides: whether an instance has all commits of another.
def agrees($mine; $theirs):
  $mine and $theirs and ($mine[0] == $theirs[0] or $mine[0] == null or $theirs[0] == null);
# Counts the distinct commit times among the [TIME, IS_OWN] pairs that meet a condition.
def count(condition): [.[] | select(condition)[0] | values] | unique | length;

map_values(.commits | values) | select(length == 2) | keys as [$a, $b] | . as $commits
| $commits[$a].shared_range as $of_a | $commits[$b].shared_range as $of_b

# $fork is the lowest transaction id on which the two instances disagree. That transaction may have begun
# long before the histories forked. Higher ids can thus still be shared commits, so they are compared too.
| ([$of_a + $of_b | keys_unsorted[] | select(agrees($of_a[.]; $of_b[.]) | not) | tonumber]
  | min // infinite) as $fork
| any($of_a | keys_unsorted[]; tonumber < $fork) as $is_fork_listed
| ([$of_a | to_entries[] | select(.value[0] == $of_b[.key][0]).value[0] | values | tonumber] | max) as $forked_after

| ([$a, $b], [$b, $a]) as [$instance, $other] | $commits[$instance] | .later as $later
| [.shared_range | to_entries[]
  | select((.key | tonumber) >= $fork and .value[0] != $commits[$other].shared_range[.key][0]).value]
| {$instance, $other, $forked_after, own: (count(.[1]) + $later.own),
  received: (count(.[1] | not) + $later.received), is_complete: ($later.is_complete and $is_fork_listed)}
