# Computes how many more host failures a database, etcd or the orchestrator can survive. $down lists the
# hosts that have already failed, and $voters the voting members. Adds two fields to the input:
#   readOnly   the smallest set of failures that stops all writes
#   lastCopy   the smallest set of failures that destroys the last copy of the data
# A database stops accepting writes if it loses every instance. Without etcd, only nodes without replicas
# accept writes. So writes also stop if etcd loses quorum and all of those nodes are lost.
include "natural-order";

# Describes a set of host failures, as a count and in words, such as "host-1 and any 1 of host-2, host-3".
# All hosts in $hosts fail. In addition, any $more hosts from the list $among fail.
def loss($hosts; $more; $among): ([$more, 0] | max) as $more | {
  count: (($hosts | length) + $more),
  words: ([($hosts | select(length > 0) | join(", ")),
    ($among | select($more > 0) | if $more < length then "any \($more) of " else "" end + join(", "))]
    | if length == 0 then "already" else join(" and ") end)};
# Describes the fewest host failures that lose quorum, given that the hosts in $also fail too.
def quorum_loss($also): ($voters - $down - $also | unique_names) as $rest
  | loss($also; ($rest | length) - ($voters | length / 2 | floor); $rest);

if .kind == "quorum" then .readOnly = quorum_loss([]) | .lastCopy = loss($voters - $down | unique_names; 0; [])
else
  .lastCopy = loss(([.nodes[][]] | unique_names) - $down; 0; [])
  | quorum_loss(([.nodes[] | select(length == 1)[]] | unique_names) - $down) as $without_etcd
  | .readOnly = if $without_etcd.count < .lastCopy.count then $without_etcd else .lastCopy end
end
