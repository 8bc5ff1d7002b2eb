# Decides which replication sets, subscriptions and sequences each node should have. The input comes from
# add_saved_metadata: `metadata` describes the nodes as they are now, `saved_metadata` describes them at the last
# backup, and `rebuilt` names a node that is known to have been rebuilt.
def nodes: .metadata | keys[];

# Discards the saved metadata if it belongs to an earlier database with the same id. The sign of that is
# that every node's Postgres system identifier has changed since the last backup.
def drop_metadata_of_other_database:
  if any(nodes as $node | .metadata[$node].system == .saved_metadata[$node].system; .) then .
  else .saved_metadata = {} end;

# True if $node has been rebuilt. A rebuilt node has only the Control Plane's default replication sets and
# sequences. If the last backup recorded the node, the test is whether its system identifier has changed
# since. Otherwise the test is whether the node was copied from another node.
def is_rebuilt($node): .metadata[$node] as $now | .saved_metadata[$node] as $before
  | $node == .rebuilt or if $before then $before.system != $now.system else $now.source != null end;
def original_nodes: nodes as $node | select(is_rebuilt($node) | not) | $node;
def rebuilt_nodes: nodes as $node | select(is_rebuilt($node)) | $node;

# Returns a value from the metadata that the last backup saved for the rebuilt $node. The argument `part` is a
# jq filter that selects the value. Returns nothing if the value has since changed on a surviving node. Such a
# change was deliberate, so the backup is out of date.
def saved_value($node; part):
  select(all(original_nodes as $other | (.saved_metadata[$other] | part) as $before
    | $before == null or $before == (.metadata[$other] | part); .))
  | .saved_metadata[$node] | part | values;

# Returns the nodes to use as a model for the rebuilt $node, when no backup has saved its metadata. These
# are the nodes that were not rebuilt. The node from which $node was copied comes first.
def model_nodes($node): .metadata[$node].source as $source | [original_nodes] | sort_by(. != $source)[];

# True if a sequence is behind its earlier state $before. This also works for a sequence that counts down.
def is_behind($before): ((.next | tonumber) - ($before.next | tonumber)) * (.increment | tonumber) < 0;

# Returns the state that the sequence $name should have on the rebuilt $node.
def expected_sequence($node; $name):
  [saved_value($node; .sequences[$name].definition), .metadata[$node].sequences[$name].definition][0] as $definition
  | .saved_metadata[$node].sequences[$name] | values | .definition = $definition;
