# Turns a difference from compare-schemas.jq into a sentence for the operator. No code depends on the wording.
def describe_difference:
  (if .part == "" then .object else "the \(.part) of \(.object)" end) + " is "
  + (.variants | map("\(.value // "missing") on \(.nodes | join(" and "))") | join(", but "));
