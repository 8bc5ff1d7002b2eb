# Reads a database, and says whether Spock spells its name differently in the names of slots.
include "slot-names";

.spec.database_name | is_respelled_by_spock
