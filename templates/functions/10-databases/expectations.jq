# Decides which replication metadata each node is expected to have. The input is {profiles, baseline, rebuilt}: the
# nodes as they are now, the nodes as they were at the last backup, and a node known to be rebuilt. See
# add_saved_metadata.
def nodes: .metadata | keys[];

# Ignores the baseline (the node metadata saved at the last backup) if none of its system identifiers matches a
# current node. Such a baseline is assumed to belong to an earlier database with the same id.
def drop_metadata_of_other_database: if any(nodes as $node | .metadata[$node].system == .saved_metadata[$node].system; .) then .
  else .saved_metadata = {} end;

# An "original" node has kept its disk, and with it its replication sets and sequences. A rebuilt node has only the
# defaults of the Control Plane. A rebuilt node is recognized by a new system identifier or, without a baseline, by
# having been copied from another node.
def is_rebuilt($node): .metadata[$node] as $now | .saved_metadata[$node] as $before
  | $node == .rebuilt or if $before then $before.system != $now.system else $now.source != null end;
def originals: nodes as $node | select(is_rebuilt($node) | not) | $node;
def rebuilt_nodes: nodes as $node | select(is_rebuilt($node)) | $node;

# Returns the value that one `part` of the metadata of a rebuilt node had at the last backup. Returns nothing if
# that part has since changed on a surviving node: the change was then deliberate, and the saved value is out of
# date.
def recorded($node; part):
  select(all(originals as $other | (.saved_metadata[$other] | part) as $before
    | $before == null or $before == (.metadata[$other] | part); .))
  | .saved_metadata[$node] | part | values;

# Returns the nodes that were not rebuilt, starting with the one from which $node was copied. If the last backup did
# not record some metadata of the rebuilt $node, these nodes show what that metadata should be.
def models($node): .metadata[$node].source as $source | [originals] | sort_by(. != $source)[];

def is_behind($before): ((.next | tonumber) - ($before.next | tonumber)) * (.increment | tonumber) < 0;

def expected_sequence($node; $name):
  [recorded($node; .sequences[$name].definition), .metadata[$node].sequences[$name].definition][0] as $definition
  | .saved_metadata[$node].sequences[$name] | values | .definition = $definition;
