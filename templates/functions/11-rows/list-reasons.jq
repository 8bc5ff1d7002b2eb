# Reads the output of observe_rows, and prints each reason why the rows of a database's nodes have to be compared.
include "reasons";

reasons
