# Whether an earlier release has approved this difference between the schemas. Those releases stored the
# lines of the sentence that is built here, instead of JSON, so its wording is a stored format.
def was_approved_in_words($approved):
  (if .part == "" then .object else "the \(.part) of \(.object)" end) + " is "
    + (.variants | map("\(.value // "missing") on \(.nodes | join(" and "))") | join(", but "))
  | (. / "\n") - $approved == [];
