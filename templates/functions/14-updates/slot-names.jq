# Postgres allows only these characters in the name of a slot. Before 0.11, the Control Plane puts the database's
# name verbatim into the names of the slots that it creates for a new node, on every node except the copy's
# source.
def is_valid_in_slot_name: test("^[a-z0-9_]+$");

# Spock truncates or alters a database name that does not match this pattern, but the Control Plane does not.
def is_respelled_by_spock: test("^[a-z0-9_]{1,16}$") | not;
