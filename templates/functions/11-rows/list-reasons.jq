# Reads the output of gather_row_divergence_evidence, and prints each reason why the rows of a database's nodes have to
# be compared.
include "reasons";

reasons
