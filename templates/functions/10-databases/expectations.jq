# Decides which replication sets, subscriptions and sequences each node should have. The input comes from
# add_saved_metadata: `metadata` describes the nodes as they are now, `saved_metadata` describes them at the last
# backup, and `rebuilt` names a node that is known to have been rebuilt.
def nodes: .metadata | keys[];

# Discards the metadata that the last backup saved, if no node still has the Postgres system identifier that was
# saved for it. The saved metadata is then assumed to belong to an earlier database with the same id.
def drop_metadata_of_other_database:
  if any(nodes as $node | .metadata[$node].system == .saved_metadata[$node].system; .) then .
  else .saved_metadata = {} end;

# True if $node has been rebuilt, and so has only the Control Plane's default replication sets and sequences.
# Such a node has a different system identifier than at the last backup or, if no backup has recorded it, has been
# copied from another node. The other nodes, which have kept their disks and their metadata, are the
# `original_nodes`.
def is_rebuilt($node): .metadata[$node] as $now | .saved_metadata[$node] as $before
  | $node == .rebuilt or if $before then $before.system != $now.system else $now.source != null end;
def original_nodes: nodes as $node | select(is_rebuilt($node) | not) | $node;
def rebuilt_nodes: nodes as $node | select(is_rebuilt($node)) | $node;

# Returns the value that one `part` of the metadata of the rebuilt $node had at the last backup. Returns nothing if
# the same part has changed on a surviving node since then, because somebody has then changed it on purpose, and the
# saved value is out of date.
def saved_value($node; part):
  select(all(original_nodes as $other | (.saved_metadata[$other] | part) as $before
    | $before == null or $before == (.metadata[$other] | part); .))
  | .saved_metadata[$node] | part | values;

# Returns the nodes that were not rebuilt, starting with the one from which the rebuilt $node was copied. Where the
# last backup has saved no metadata for $node, its metadata is expected to match that of these nodes.
def model_nodes($node): .metadata[$node].source as $source | [original_nodes] | sort_by(. != $source)[];

# True if a sequence's next value has not yet reached the one in $before, in the direction in which the sequence
# counts.
def is_behind($before): ((.next | tonumber) - ($before.next | tonumber)) * (.increment | tonumber) < 0;

def expected_sequence($node; $name):
  [saved_value($node; .sequences[$name].definition), .metadata[$node].sequences[$name].definition][0] as $definition
  | .saved_metadata[$node].sequences[$name] | values | .definition = $definition;
