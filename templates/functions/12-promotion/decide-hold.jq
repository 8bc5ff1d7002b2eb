# Reads a held node and what its instances have answered, and asks nothing. Prints the node with the `outcome` of the first
# row that applies, and the instances that it concerns as `missing`. $named is the value of --promote.
def is_named: IN($named / "," | .[]);
def is_destroyed: IN(.host; $destroyed / "," | .[]);
def outcome($outcome; condition; $missing): select(condition) | {$outcome, $missing};

input as $node | (reduce inputs as $round ({}; . * $round)) as $answers
| [$node.instances[] | . + $answers[.id] | .is_expected = (.is_registered or .has_data)] as $instances
| def is_fenced: IN(.host; $node.fenced[]);
  [$instances[] | select(.state).id | select(is_named)][0] as $chosen
# One with WAL left to apply may hold more than it shows, so only the operator can choose it.
| ($instances | map(select(.state and (.id == $chosen or (.state.is_replaying | not))))
  | sort_by(.state | [.timeline, .position, .slots]) | reverse) as $answered
| ($instances - $answered) as $others
| any($node.database, $instances[].id; is_named) as $is_forced
| ($others | map(select(is_destroyed | not))) as $returning
| ($others | map(select(.is_expected and $chosen == null))) as $starting
| ($starting | map(select(.state))) as $replaying
| ($others | map(select(.is_expected or $is_forced or is_destroyed | not))) as $absent

# As in an ordinary failover, a fenced primary is not waited for if a survivor has all that it had published.
| ($node.position and any($answered[]; (is_fenced | not) and .state.position >= $node.position
  and ($node.synchronous == null or IN(.id; $node.synchronous[])))) as $is_failover
| [$answered[] | select($chosen == null or .id == $chosen) | . as $winner | {$winner, outdated:
    [($answered[] | select(.id != $winner.id and $winner["contains:\(.id)"] != true)),
      ($others[] | select(.is_registered))]}] as $candidates
| first(($candidates[] | select(.outdated == [])), $candidates[0]) as $best
| $node + {$answered, $returning, left_out: ($others | map(select(.is_registered | not)))} + $best + first(
  outcome("lost";      all($instances[]; .state == null and (.is_expected | not) and is_destroyed); []),
  outcome("paused";    $node.is_paused and all($answered[]; .state.is_primary | not)
                         and all($starting[]; .is_registered); $absent),
  outcome("absent";    any($absent[]; is_fenced | not); $absent),
  outcome("replaying"; $replaying != [] and $replaying == $starting; $replaying),
  outcome("elsewhere"; $starting != [] and $answers.is_out_of_reach; $starting),
  outcome("starting";  $starting != []; $starting - $replaying),
  outcome("absent";    $answered == []; $returning),
  outcome("absent";    $absent != [] and ($is_failover | not); $absent),
  outcome("diverged";  $best.outdated != [] and $chosen == null; []),
  outcome("promote";   true; []))
| .may_settle = (.outcome == "starting" or (.outcome == "replaying"
  and all($replaying[]; .state.replay_wait | . != "RecoveryApplyDelay" and . != "RecoveryPause")))
