# Prints what an earlier attempt at phase 1 decided and restored. $plan has that attempt's promotion rule
# and steps. Older releases saved these facts in marker files, which are passed in two other arguments:
#   $current   the revision at which etcd lost its leader
#   $markers   the names of the other marker files that exist
def has_marker($name): $markers | contains($name);
{earlier: {
  promotion: ($plan.promotion // if $current == "" then null else
    {rule: "keep-primaries", reason: null, currentRevision: ($current | tonumber), runningHosts: [], lostHosts: []}
    end),
  wasHoldRequested: (has_marker("hold-promotions") or $plan.promotion.reason == "requested"),
  invalidatesTokens: (has_marker("old-logins") or any($plan.steps[]?; . == "invalidate-tokens")),
  restored: (if $source == "" then null else {$source, revision: ($revision | tonumber)} end)}}
