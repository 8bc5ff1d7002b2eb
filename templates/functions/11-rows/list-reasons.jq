# Prints why the rows of a database have to be compared.
include "reasons";

reasons
