# Adds readOnly and lastCopy to a row, given the hosts that are $down and the $voters.
# A database is read-only once none of its nodes has a primary. A node of one instance keeps writing without etcd, and
# one with replicas does not. So it takes either every instance, or the single instances and etcd's quorum.
def loss($hosts; $more; $among): ([$more, 0] | max) as $more | {
  count: (($hosts | length) + $more),
  words: ([($hosts | select(length > 0) | join(", ")),
    ($among | select($more > 0) | if $more < length then "any \($more) of " else "" end + join(", "))]
    | if length == 0 then "already" else join(" and ") end)};
def quorum_loss($also): ($voters - $down - $also | sort) as $rest
  | loss($also; ($rest | length) - ($voters | length / 2 | floor); $rest);

if .kind == "quorum" then .readOnly = quorum_loss([]) | .lastCopy = loss($voters - $down | sort; 0; [])
else
  .lastCopy = loss(([.nodes[][]] | unique) - $down; 0; [])
  | quorum_loss(([.nodes[] | select(length == 1)[]] | unique) - $down) as $without_etcd
  | .readOnly = if $without_etcd.count < .lastCopy.count then $without_etcd else .lastCopy end
end
