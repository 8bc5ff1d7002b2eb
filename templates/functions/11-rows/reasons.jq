# Lists each reason why the nodes of a database may have different rows, such as missed or discarded commits.
# The input is the result of gather_row_divergence_evidence.
include "natural-order";

# Describes a range of commits that a node may have missed.
def describe_loss:
  if .node == .origin then "\(.node) may have lost commits of its old primary"
  else "\(.node) may have missed commits of \(.origin)" end;
# Prints each reason to compare the nodes' rows. The field `notes` has the saved warnings that rows may be
# missing. The field `verdict` is the result of the last comparison.
def reasons:
  (.losses | map(select(.before == null or .after < .before) | describe_loss) | unique_names[]),
  (.nodes[] | select(.has_discards) | "\(.node) has discarded transactions"),
  (.nodes[] | select(.replayed) | "\(.node) may have applied transactions twice"),
  (select(.notes != "" and .notes != .verdict.notes) | "a saved warning says that rows may be missing"),
  (select(.verdict.is_unfinished) | "the last comparison is unfinished");
