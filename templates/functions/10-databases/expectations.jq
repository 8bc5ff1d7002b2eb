# What each node should be like. The input is {profiles, baseline, rebuilt}: see add_baseline.
def nodes: .profiles | keys[];

# A baseline that no node comes from is of an earlier database with the same id.
def drop_foreign_baseline: if any(nodes as $node | .profiles[$node].system == .baseline[$node].system; .) then .
  else .baseline = {} end;

# A node that kept its disk is what it was before the loss. A rebuilt one is only what the Control Plane made of it.
def is_rebuilt($node): .profiles[$node] as $now | .baseline[$node] as $before
  | $node == .rebuilt or if $before then $before.system != $now.system else $now.source != null end;
def originals: nodes as $node | select(is_rebuilt($node) | not) | $node;
def rebuilt_nodes: nodes as $node | select(is_rebuilt($node)) | $node;

# What the baseline has for a rebuilt node, unless the other nodes show that it has been changed on purpose since.
def recorded($node; part):
  select(all(originals as $other | (.baseline[$other] | part) as $before
    | $before == null or $before == (.profiles[$other] | part); .))
  | .baseline[$node] | part | values;

# The nodes that a rebuilt node is modelled on where the baseline does not tell, its source first.
def models($node): .profiles[$node].source as $source | [originals] | sort_by(. != $source)[];

def is_behind($before): ((.next | tonumber) - ($before.next | tonumber)) * (.increment | tonumber) < 0;

def expected_sequence($node; $name):
  [recorded($node; .sequences[$name].definition), .profiles[$node].sequences[$name].definition][0] as $definition
  | .baseline[$node].sequences[$name] | values | .definition = $definition;
