# Builds the input for jq_plan_removal, which plans the removal of hosts from database $id. Reads an API
# request that has the database's current spec. Adds the hosts to remove, and the operator's options.
def is_named($option): $id | IN($option / "," | .[]);

{$id, $api, request: ., hosts: ($hosts / ","), $rebuilt, is_cancelling: is_named($cancelling),
  accepts_divergence: is_named($accepted)}
