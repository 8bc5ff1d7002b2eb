# Reads a line with the ID, the state and the voters of each server, and prints VERDICT;HOSTS;TALLY.
include "quorum-rule";
[inputs | split(" ") as [$id, $state, $voters]
  | {$id, $state, voters: (if $voters == "" then null else $voters | split(",") end)}]
| assess_quorum | "\(.verdict);\(.hosts | join(" "));\(.tally)"
