# Prints what an earlier attempt at phase 1 has left. $plan has the promotion rule and the steps of its plan. If an
# earlier release has made that attempt, $current and $markers have the same information.
def has_marker($name): $markers | contains($name);
{earlier: {
  promotion: ($plan.promotion // if $current == "" then null else
    {rule: "keep-primaries", reason: null, currentRevision: ($current | tonumber), runningHosts: [], lostHosts: []}
    end),
  wasHoldRequested: (has_marker("hold-promotions") or $plan.promotion.reason == "requested"),
  invalidatesTokens: (has_marker("old-logins") or any($plan.steps[]?; . == "invalidate-tokens")),
  restored: (if $source == "" then null else {$source, revision: ($revision | tonumber)} end)}}
