# Decides whether quorum is lost. Reads a line for each server, with its ID, its state and the voting members that it
# reports. Prints three fields separated by semicolons: the result (such as `lost` or `kept`), the servers that cause
# that result, and a phrase that says how many voting members can run.
include "quorum-rule";
[inputs | split(" ") as [$id, $state, $voters]
  | {$id, $state, voters: (if $voters == "" then null else $voters | split(",") end)}]
| assess_quorum | "\(.verdict);\(.hosts | join(" "));\(.tally)"
