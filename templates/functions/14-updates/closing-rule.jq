# The Control Plane puts the rules for its own users, which Spock and Patroni connect as, ahead of this one.
def closing_rule: "host all all all reject # closed by plan-recovery until this node is verified";
def has_closing_rule: any(.pg_hba_conf[]?; . == closing_rule);

# The API stores a spec before it applies it, so a node also counts as closed from the moment that its opening
# is sent until that has succeeded.
def list_closed_nodes($record): [.spec.nodes[] | select(has_closing_rule or IN(.name; $record.closed[]?)).name];
