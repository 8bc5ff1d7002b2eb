# Reads a database's description, and prints whether Spock truncates or alters the database's name in slot
# names.
include "slot-names";

.spec.database_name | is_respelled_by_spock
