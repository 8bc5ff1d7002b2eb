# Reads the surveyed instances, and adds them to $node: `answered`, most advanced first, `silent`, and those of
# them that are `returning`. If it has to wait for some, it sets the outcome and `missing`.
# It does not wait for an instance that is not running if:
#   its disk is lost for good
#   the operator has named the database or an instance in --promote
#   it is fenced, etcd was current, and a surviving instance has all that the primary had published. With
#     synchronous_mode, that instance must also have been a synchronous standby
def is_named: IN($named / "," | .[]);
def is_fenced: IN(.host; $node.fenced[]);
def is_destroyed: IN(.host; $destroyed / "," | .[]);
def is_synchronous: $node.synchronous == null or IN(.id; $node.synchronous[]);

(map(select(.state)) | sort_by(.state | [.timeline, .position, .slots]) | reverse) as $answered
| ($answered | map(.id | select(is_named))[0]) as $chosen
| any($node.database, .[].id; is_named) as $is_forced
| ($node.position and any($answered[]; (is_fenced | not) and is_synchronous and .state.position >= $node.position))
  as $is_failover
| (. - $answered) as $silent
| ($silent | map(select(is_destroyed | not))) as $returning
| ($silent | map(select(.is_expected and $chosen == null))) as $starting
| ($silent | map(select(.is_expected or $is_forced or is_destroyed | not))) as $absent
| $node + {$answered, $silent, $returning, $chosen}
+ if all(.[]; .state == null and (.is_expected | not) and is_destroyed) then {outcome: "lost"}
  elif $node.is_paused and all($answered[]; .state.is_primary | not) and all($starting[]; .is_registered) then
    {outcome: "paused"}
  elif any($absent[]; is_fenced | not) then {outcome: "absent", missing: $absent}
  elif $starting != [] then {outcome: "starting", missing: $starting}
  elif $answered == [] then {outcome: "absent", missing: $returning}
  elif $absent != [] and ($is_failover | not) then {outcome: "absent", missing: $absent}
  else {} end
