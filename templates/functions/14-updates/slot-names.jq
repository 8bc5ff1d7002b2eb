# True if a database's name has only characters that Postgres allows in the name of a replication slot. That
# matters before Control Plane 0.11, which puts the name verbatim into the slots that it creates for a new node. It
# creates those slots on every existing node except the source node of the copy.
def is_valid_in_slot_name: test("^[a-z0-9_]+$");

# True if Spock truncates or alters this database name when it builds a slot's name. The Control Plane never
# does.
def is_respelled_by_spock: test("^[a-z0-9_]{1,16}$") | not;
