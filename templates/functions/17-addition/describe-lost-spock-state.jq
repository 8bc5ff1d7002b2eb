# Reports the parts of Spock's configuration that were lost with a node, and that the scripts do not restore. The input
# is the replication metadata of all nodes. Prints a line for each, which starts with `repair`.
include "expectations";

drop_metadata_of_other_database | . as {$metadata, $saved_metadata, $rebuilt}
# The Control Plane also creates the other nodes' subscriptions to the rebuilt node again.
| def was_recreated($node; $provider): IN($rebuilt; $node, $provider);

  def lost_extras: nodes as $node | (($saved_metadata[$node].extras // []) - ($metadata[$node].extras // []))[]
    | select(was_recreated($node; .provider)) | "\($node) no longer has \(.text)";

  # A new subscription has all default sets, even if the old one had left some out.
  def added_sets: nodes as $node | ($metadata[$node].subscriptions | to_entries[]) as {key: $provider, $value}
    | select(was_recreated($node; $provider))
    | ($saved_metadata[$node].subscriptions[$provider].sets | values) as $before
    | ($value.sets - $before)[] as $set | select($saved_metadata[$provider].sets[$set])
    | "\($node) now subscribes to the set \($set) of \($provider), which it did not at the last backup";

  # If no backup has the sets of a sequence, the values that the other nodes have received are the only trace.
  def unpublished_sequences: ($metadata[$rebuilt].sequences | keys[]) as $name
    | [$metadata[].sequences[$name]] as $copies | $saved_metadata[$rebuilt].sequences[$name] as $before
    | select(any($copies[]; .was_published) and all($copies[]; .sets[0] == null) and ($before.was_published | not))
    | "no node replicates the sequence \($name) any more. If the lost \($rebuilt) did, advance it past its value on "
      + "every node, and only then add it with spock.repset_add_seq";

"repair \(lost_extras, added_sets, unpublished_sequences)"
