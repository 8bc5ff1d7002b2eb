# Before 0.11, the Control Plane puts a database's name into the names of the slots that it creates for a
# new node on all nodes except its source.
def is_valid_in_slot_name: test("^[a-z0-9_]+$");

# Spock shortens or changes any other name, and the Control Plane does not.
def is_respelled_by_spock: test("^[a-z0-9_]{1,16}$") | not;
