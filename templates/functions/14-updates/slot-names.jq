# True if a database's name has only characters that Postgres allows in the name of a replication slot. Before
# Control Plane 0.11, the name goes verbatim into the slots for a new node. Those slots are created on every node
# except the source node, so a bad name matters only with two or more existing nodes.
def is_valid_in_slot_name: test("^[a-z0-9_]+$");

# True if Spock truncates or alters this database name when it builds a slot's name. The Control Plane uses the
# name verbatim, so the two then disagree about the slot's name.
def is_respelled_by_spock: test("^[a-z0-9_]{1,16}$") | not;
