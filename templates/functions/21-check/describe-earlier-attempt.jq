# Prints what an earlier attempt at phase 1 decided and restored. $plan has the promotion rule and the steps of
# that attempt's restore plan. Earlier releases wrote marker files instead. From those files, $current has the
# revision at which etcd lost its leader, and $markers has the names of the other markers.
def has_marker($name): $markers | contains($name);
{earlier: {
  promotion: ($plan.promotion // if $current == "" then null else
    {rule: "keep-primaries", reason: null, currentRevision: ($current | tonumber), runningHosts: [], lostHosts: []}
    end),
  wasHoldRequested: (has_marker("hold-promotions") or $plan.promotion.reason == "requested"),
  invalidatesTokens: (has_marker("old-logins") or any($plan.steps[]?; . == "invalidate-tokens")),
  restored: (if $source == "" then null else {$source, revision: ($revision | tonumber)} end)}}
