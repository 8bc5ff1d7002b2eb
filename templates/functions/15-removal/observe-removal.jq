# Collects the input for planning the removal of hosts from database $id (see jq_plan_removal). Reads the database's
# current spec as an API request, and adds the hosts to remove and the operator's options.
def is_named($option): $id | IN($option / "," | .[]);

{$id, $api, request: ., hosts: ($hosts / ","), $rebuilt, is_cancelling: is_named($cancelling),
  accepts_divergence: is_named($accepted)}
