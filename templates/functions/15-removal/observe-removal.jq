# Reads the API request for database $id, and combines it with the operator's options into the input of jq_plan_removal.
def is_named($option): $id | IN($option / "," | .[]);

{$id, $api, request: ., hosts: ($hosts / ","), $rebuilt, is_cancelling: is_named($cancelling),
  accepts_divergence: is_named($accepted)}
