# Prints a sentence for each difference that compare-schemas.jq has found.
include "schema-difference";
describe_difference
