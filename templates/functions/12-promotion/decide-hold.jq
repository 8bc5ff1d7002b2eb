# Decides whether a held node can get a primary, and which instance to promote. That instance must have the
# latest commits of every other instance, because Patroni rewinds the others and discards their newer
# commits.
# The node waits for an absent instance, unless one of these is true:
#   - the instance's host is destroyed, or a removal has taken away the instance's etcd login
#   - the operator has given --promote, whose value is $named
#   - the host is fenced, and a survivor has all the WAL that the old primary had reported to etcd
# Reads the node, its instances' answers, and the servers that still run the old cluster. Prints the node
# with an `outcome`, such as "promote". The field `missing` lists the instances that it has to wait for.
# Decides: which instance is promoted, and when.
def is_named: IN($named / "," | .[]);
def is_destroyed: .is_locked_out or IN(.host; $destroyed / "," | .[]);
def is_fenced($node): IN(.host; $node.fenced[]);
# Returns an outcome only if its condition is true. The first outcome that is returned becomes the decision.
def outcome($outcome; condition; $missing): select(condition) | {$outcome, $missing};

# True if an instance is expected to answer soon. That is so if its Patroni is running, or if its data is on
# this host.
def is_expected: .is_registered or .has_data;

# An instance that is still replaying WAL may have more commits than it reports. It is therefore compared with
# the others only if the operator names it with --promote.
def is_comparable: .state and ((.id | is_named) or (.state.is_replaying | not));

# True if the instance has all the WAL that the old primary had reported to etcd. The instance must be on
# that primary's timeline, or their WAL positions could not be compared. With synchronous replication, the
# instance must also have been the primary or a synchronous standby.
def has_published_commits($node):
  .state.timeline == $node.timeline and $node.position and .state.position >= $node.position
  and ($node.synchronous == null or IN(.id; $node.synchronous[]));

# The input is a candidate for promotion. Lists the other running instances that may have commits which the
# candidate lacks. Promoting the candidate would discard those commits.
def list_instances_with_extra_commits($answered; $others): . as $winner
  | [($answered[] | select(.id != $winner.id and $winner["contains:\(.id)"] != true)),
    ($others[] | select(.is_registered))];

input as $node | (reduce inputs as $round ({}; . * $round)) as $answers
| [$node.instances[] | . + $answers[.id]] as $instances

# --promote can name an instance or a whole database. In both cases, absent instances are not waited for.
| ($instances | map(select(.id | is_named))[0]) as $chosen
| ($chosen != null or ($node.database | is_named)) as $is_forced

# Sort the node's instances into these groups:
#   $answered    have reported a WAL position that can be compared. The most advanced comes first
#   $others      are all instances outside $answered. The groups below are subsets of $others
#   $returning   are on a host that is not destroyed
#   $starting    should answer soon. Its subset $replaying is already running, but still applying WAL
#   $absent      will not answer until their hosts return, so the promotion has to wait for them
| ($instances | map(select(is_comparable))
  | sort_by(.state | [.timeline, .position, .slots]) | reverse) as $answered
| ($instances - $answered) as $others
| ($others | map(select(is_destroyed | not))) as $returning
| ($others | map(select(is_expected and $chosen.state == null))) as $starting
| ($starting | map(select(.state))) as $replaying
| ($others | map(select((is_expected or $is_forced or is_destroyed) | not))) as $absent

# $is_failover is true if a surviving instance has all the WAL that the old primary had reported to etcd.
# The promotion can then go ahead without a fenced primary, as in an ordinary Patroni failover.
| any($answered[]; (is_fenced($node) | not) and has_published_commits($node)) as $is_failover

# Choose the instance to promote. That is the one that --promote names, if any. Otherwise it is the most advanced
# instance that has the commits of all the other running instances.
| [$answered[] | select($chosen == null or .id == $chosen.id)
  | {winner: ., outdated: list_instances_with_extra_commits($answered; $others)}] as $candidates
| first(($candidates[] | select(.outdated == [])), $candidates[0]) as $best

# $is_uncompared is true if a query that compares two instances has failed. It makes the caller retry,
# because a mere query failure must not force the operator to choose, or cause data to be set aside.
| any($answered[] as $one | $answered[] | select(.id != $one.id and .state.commits) | . as $other
  | $one | has("contains:\($other.id)"); not) as $is_uncompared

# $complete is the instance to suggest for --promote. It has the commits of every other instance that has answered.
| ($candidates | map(select(all(.outdated[]; is_comparable | not)))[0].winner.id) as $complete

| $node + {$answered, $returning, $complete, old_cluster: $answers.old_cluster}
  + {left_out: ($others | map(select(.is_registered | not)))} + $best + first(
  outcome("lost";       all($instances[]; .state == null and (is_expected | not) and is_destroyed); []),
  outcome("two-clusters"; any($answers.old_cluster[]?; . != ""); []),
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
  or ((.outcome | IN("diverged", "promote")) and .outdated != [] and $is_uncompared)
  or (.outcome == "two-clusters" and .old_cluster.serving == "")
  or (.outcome == "replaying"
    and all($replaying[]; .state.replay_wait | . != "RecoveryApplyDelay" and . != "RecoveryPause")))
