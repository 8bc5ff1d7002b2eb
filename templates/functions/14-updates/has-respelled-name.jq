# Reads a database, and prints whether Spock truncates or alters the database's name when it builds slot names.
include "slot-names";

.spec.database_name | is_respelled_by_spock
