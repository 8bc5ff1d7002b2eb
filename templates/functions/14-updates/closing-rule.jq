# A node is closed to clients by this pg_hba.conf rule. Spock and Patroni can still connect, because the Control
# Plane puts the rules for their users ahead of this one.
def closing_rule: "host all all all reject # closed by plan-recovery until this node is verified";
def has_closing_rule: any(.pg_hba_conf[]?; . == closing_rule);

# Returns the nodes that are closed to clients. The API stores a new spec before applying it, so a node can still
# reject clients although its spec no longer has the pg_hba.conf rule. These scripts therefore keep their own list
# in etcd, $record.closed, where a node stays until the update that opens it has succeeded.
def list_closed_nodes($record): [.spec.nodes[] | select(has_closing_rule or IN(.name; $record.closed[]?)).name];
