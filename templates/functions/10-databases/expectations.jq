# Decides which replication metadata each node is expected to have. The input is {profiles, baseline, rebuilt}: the
# nodes as they are now, the nodes as they were at the last backup, and a node known to be rebuilt. See
# add_baseline.
def nodes: .profiles | keys[];

# If no node has the system identifier that the baseline recorded for it, the baseline is taken to belong to an
# earlier database with the same id, and is ignored.
def drop_foreign_baseline: if any(nodes as $node | .profiles[$node].system == .baseline[$node].system; .) then .
  else .baseline = {} end;

# A node that kept its disk (an original) still has its metadata, but a rebuilt node has only what the Control
# Plane gave it. A rebuilt node is recognized by a new system identifier or, without a baseline, by having been
# copied from another node.
def is_rebuilt($node): .profiles[$node] as $now | .baseline[$node] as $before
  | $node == .rebuilt or if $before then $before.system != $now.system else $now.source != null end;
def originals: nodes as $node | select(is_rebuilt($node) | not) | $node;
def rebuilt_nodes: nodes as $node | select(is_rebuilt($node)) | $node;

# Returns one part of the baseline of a rebuilt node. Returns nothing if that part has changed on an original
# node since the backup, because the change was then deliberate and the baseline is out of date.
def recorded($node; part):
  select(all(originals as $other | (.baseline[$other] | part) as $before
    | $before == null or $before == (.profiles[$other] | part); .))
  | .baseline[$node] | part | values;

# Returns the original nodes, which serve as examples for a rebuilt node where the baseline has no answer. The
# node that it was copied from comes first.
def models($node): .profiles[$node].source as $source | [originals] | sort_by(. != $source)[];

def is_behind($before): ((.next | tonumber) - ($before.next | tonumber)) * (.increment | tonumber) < 0;

def expected_sequence($node; $name):
  [recorded($node; .sequences[$name].definition), .profiles[$node].sequences[$name].definition][0] as $definition
  | .baseline[$node].sequences[$name] | values | .definition = $definition;
