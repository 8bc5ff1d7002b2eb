# Prints what an earlier attempt at phase 1 decided and restored. $plan has that attempt's promotion rule and steps.
{earlier: {
  promotion: $plan.promotion,
  wasHoldRequested: ($plan.promotion.reason == "requested"),
  invalidatesTokens: any($plan.steps[]?; . == "invalidate-tokens"),
  restored: (if $source == "" then null else {$source, revision: ($revision | tonumber)} end)}}
