# Decides whether quorum is lost. Reads a line ID STATE VOTING_MEMBERS for each server. Prints
# RESULT;SERVERS;TALLY. RESULT is a word such as `lost` or `kept`, and SERVERS are the servers that cause it.
# TALLY is a phrase that says how many voting members can run.
include "quorum-rule";
[inputs | split(" ") as [$id, $state, $voters]
  | {$id, $state, voters: (if $voters == "" then null else $voters | split(",") end)}]
| assess_quorum | "\(.verdict);\(.hosts | join(" "));\(.tally)"
