# Computes how many more host failures a database, etcd or the orchestrator can take, given the hosts that are $down and
# the $voters. Adds two fields to the input: readOnly, the smallest set of failures that stops all writes, and
# lastCopy, the smallest set that destroys the last copy of the data.
# A database is read-only once none of its nodes has a primary. Without etcd, a node with a single instance keeps
# accepting writes, but a node with replicas does not. So writes stop after the loss of either every instance, or etcd's
# quorum together with the instances of all single-instance nodes.
include "natural-order";

# Describes the failure of all of $hosts, plus any $more of the hosts in $among, as a count and in words.
def loss($hosts; $more; $among): ([$more, 0] | max) as $more | {
  count: (($hosts | length) + $more),
  words: ([($hosts | select(length > 0) | join(", ")),
    ($among | select($more > 0) | if $more < length then "any \($more) of " else "" end + join(", "))]
    | if length == 0 then "already" else join(" and ") end)};
def quorum_loss($also): ($voters - $down - $also | unique_names) as $rest
  | loss($also; ($rest | length) - ($voters | length / 2 | floor); $rest);

if .kind == "quorum" then .readOnly = quorum_loss([]) | .lastCopy = loss($voters - $down | unique_names; 0; [])
else
  .lastCopy = loss(([.nodes[][]] | unique_names) - $down; 0; [])
  | quorum_loss(([.nodes[] | select(length == 1)[]] | unique_names) - $down) as $without_etcd
  | .readOnly = if $without_etcd.count < .lastCopy.count then $without_etcd else .lastCopy end
end
