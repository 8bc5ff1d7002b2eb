# True if a database's name is valid as part of a replication slot's name. Before Control Plane 0.11, adding
# a node creates slots whose names contain the database's name verbatim. The source node gets no such slot,
# so an invalid name matters only if the database already has two or more nodes.
def is_valid_in_slot_name: test("^[a-z0-9_]+$");

# True if Spock truncates or alters this database name when it builds a slot's name. The Control Plane uses the
# name verbatim, so the two then disagree about the slot's name.
def is_respelled_by_spock: test("^[a-z0-9_]{1,16}$") | not;
