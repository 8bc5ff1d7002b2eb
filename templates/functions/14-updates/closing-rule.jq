# A node is closed to clients by this pg_hba.conf rule. Spock and Patroni can still connect, because the Control
# Plane puts the rules for their users ahead of this one.
def closing_rule: "host all all all reject # closed by plan-recovery until this node is verified";
def has_closing_rule: any(.pg_hba_conf[]?; . == closing_rule);

# Returns the nodes that are closed to clients. The spec alone cannot tell: the API stores a new spec before
# applying it, so a node may still reject clients after its rule is gone. These scripts therefore keep their own
# list in etcd, $record.closed. A node stays on it until the update that opens the node has succeeded.
def list_closed_nodes($record): [.spec.nodes[] | select(has_closing_rule or IN(.name; $record.closed[]?)).name];

# Reads a spec, and returns the nodes that cannot be closed. With the setting hba_file, Postgres reads the
# user's own file instead of the one that gets the closing rule.
def list_nodes_with_own_hba_file: .postgresql_conf as $inherited
  | .nodes[] | select($inherited + .postgresql_conf // {} | any(keys[]; ascii_downcase == "hba_file"));
