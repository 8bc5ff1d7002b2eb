# Reads a held node and what its instances have answered, and asks nothing. Prints the node with the `outcome` of the first
# row that applies, and the instances that it concerns as `missing`. $named is the value of --promote.
def is_named: IN($named / "," | .[]);
def is_destroyed: IN(.host; $destroyed / "," | .[]);
def is_fenced($node): IN(.host; $node.fenced[]);
def outcome($outcome; condition; $missing): select(condition) | {$outcome, $missing};

# Its Patroni runs, or its data is on this host, so it should answer soon.
def is_expected: .is_registered or .has_data;

# One with WAL left to apply may hold more than it shows, so only the operator can choose it.
def is_comparable: .state and ((.id | is_named) or (.state.is_replaying | not));

# It has all that the old primary had published. A position on another timeline says nothing about that.
def has_published_commits($node):
  .state.timeline == $node.timeline and $node.position and .state.position >= $node.position
  and ($node.synchronous == null or IN(.id; $node.synchronous[]));

# The running instances that may have commits which this one lacks.
def list_outdated($answered; $others): . as $winner
  | [($answered[] | select(.id != $winner.id and $winner["contains:\(.id)"] != true)),
    ($others[] | select(.is_registered))];

input as $node | (reduce inputs as $round ({}; . * $round)) as $answers
| [$node.instances[] | . + $answers[.id]] as $instances

# The operator may have named an instance, or the database. Either way, absent instances are not waited for.
| ($instances | map(select(.id | is_named))[0]) as $chosen
| ($chosen != null or ($node.database | is_named)) as $is_forced

# Every instance has answered, most advanced first, or is one of the others.
| ($instances | map(select(is_comparable))
  | sort_by(.state | [.timeline, .position, .slots]) | reverse) as $answered
| ($instances - $answered) as $others
| ($others | map(select(is_destroyed | not))) as $returning
| ($others | map(select(is_expected and $chosen.state == null))) as $starting
| ($starting | map(select(.state))) as $replaying
| ($others | map(select(is_expected or $is_forced or is_destroyed | not))) as $absent

# As in an ordinary failover, a fenced primary is not waited for if a survivor has all that it had published.
| any($answered[]; (is_fenced($node) | not) and has_published_commits($node)) as $is_failover

# The winner is the chosen instance, or else the first that leaves no other outdated.
| [$answered[] | select($chosen == null or .id == $chosen.id)
  | {winner: ., outdated: list_outdated($answered; $others)}] as $candidates
| first(($candidates[] | select(.outdated == [])), $candidates[0]) as $best

| $node + {$answered, $returning, left_out: ($others | map(select(.is_registered | not)))} + $best + first(
  outcome("lost";       all($instances[]; .state == null and (is_expected | not) and is_destroyed); []),
  outcome("paused";     $node.is_paused and all($answered[]; .state.is_primary | not)
                          and all($starting[]; .is_registered); $absent),
  outcome("absent";     any($absent[]; is_fenced($node) | not); $absent),
  outcome("elsewhere";  $starting != [] and $answers.is_out_of_reach; $starting),
  outcome("unanswered"; $chosen != null and $chosen.state == null; [$chosen]),
  outcome("replaying";  $replaying != [] and $replaying == $starting; $replaying),
  outcome("starting";   $starting != []; $starting - $replaying),
  outcome("absent";     $answered == []; $returning),
  outcome("absent";     $absent != [] and ($is_failover | not); $absent),
  outcome("diverged";   $best.outdated != [] and $chosen == null; []),
  outcome("promote";    true; []))
| .may_settle = (.outcome == "starting" or (.outcome == "unanswered" and ($chosen | is_expected))
  or (.outcome == "replaying"
    and all($replaying[]; .state.replay_wait | . != "RecoveryApplyDelay" and . != "RecoveryPause")))
