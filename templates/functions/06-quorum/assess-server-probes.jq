# Decides whether quorum is lost. Reads one line for each server: ID STATE VOTING_MEMBERS. Prints the
# verdict, the servers on which it is based, and a phrase for the operator. For example:
#   lost;host-1;1 of 3 voting members can run, 2 required
include "quorum-rule";
[inputs | split(" ") as [$id, $state, $voters]
  | {$id, $state, voters: (if $voters == "" then null else $voters | split(",") end)}]
| assess_quorum | "\(.verdict);\(.hosts | join(" "));\(.tally)"
