# The Control Plane puts a database's name into the names of the slots that it creates for a new node on all
# nodes except its source.
def is_valid_in_slot_name: test("^[a-z0-9_]+$");
