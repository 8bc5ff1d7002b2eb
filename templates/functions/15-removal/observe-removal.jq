# Reads the request of database $id, and prints all that jq_plan_removal needs to know.
def is_named($option): $id | IN($option / "," | .[]);

{$id, $api, request: ., hosts: ($hosts / ","), $rebuilt, is_cancelling: is_named($cancelling),
  accepts_divergence: is_named($accepted)}
