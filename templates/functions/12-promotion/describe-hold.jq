# Tells the operator what happens to a held node: which instance is promoted, or why the node stays
# read-only and what to do next. Reads the result of decide-hold.jq. Prints nothing if the instances have
# diverged, because describe-choice.jq explains that case. $replaceable lists the hosts for which --replace
# may be suggested. All other hosts are known to be up.
def names: map("\(.id) on \(.host)") | join(", ");
# Joins the hosts of some instances with commas, as --replace expects them.
def hosts: map(.host) | unique | join(",");
# Describes an instance: its host, its timeline and the time of its last commit.
def describe: "\(.id) on \(.host): timeline \(.state.timeline), last commit "
  + ([.state.commits[]? | tonumber | floor] | if . == [] then "unknown" else max | todate end);
# Warns of what is lost if a node is promoted without the given instances.
def describe_loss: "Commits that only \(names) has will be missing from the primary. Its data is set aside, not rewound";
# Says why an instance has not finished replaying its WAL.
def describe_wait: {RecoveryApplyDelay: "it is delayed by recovery_min_apply_delay",
  RecoveryPause: "its replay is paused, until SELECT pg_wal_replay_resume()",
  RestoreCommand: "it is waiting for its restore_command, so check its backup repository"}[.state.replay_wait // ""]
  // "it is still replaying";

if .outcome | IN("lifted", "diverged") then empty
elif .outcome == "promote" then
  "\(if $ARGS.named.is_dry_run then "Would promote" else "Promoting" end) \(.winner | describe)",
  (select(.is_strictly_synchronous and (.answered | length) == 1)
    | "WARNING: with synchronous_mode_strict, commits on \(.scope) wait until it has a replica again"),
  (.left_out | select(. != []) | "At risk: any commit that only \(names) has"),
  (.outdated | select(. != []) | "Data loss: \(describe_loss)")
elif .outcome == "two-clusters" then
  (.old_cluster | if .serving != "" then ["is", .serving] else ["may be", .unknown] end) as [$verb, $hosts]
  | "WARNING: \(.scope) stays read-only, because the old cluster \($verb) running on \($hosts / " " | join(", ")), and may have a primary of its own",
    "  Run bash recover.sh on those hosts now, or power them off"
elif .outcome == "lost" then
  "\(.scope) has no instance left, and is dropped from its database when its hosts are removed"
elif .outcome == "paused" then
  "WARNING: \(.scope) stays read-only, because its Patroni is paused, and so promotes nothing",
  "  Run patronictl resume for \(.scope) on one of its instances, then run bash recover.sh again"
elif .outcome == "replaying" then
  (.scope as $scope | .missing[]
    | "WARNING: \($scope) stays read-only, because \([.] | names) may have WAL left to apply: \(describe_wait)",
    "  Run bash recover.sh again when its replay has finished. To make it apply all of its WAL now and promote it: bash recover.sh --promote \(.id)"),
  (select(.complete) | "  To promote another instance: bash recover.sh --promote \(.complete)",
    "  \(.missing | describe_loss)")
elif .outcome == "elsewhere" then
  "WARNING: \(.scope) stays read-only, because \($host) has no instance of \(.database), and so cannot query it",
  "  To promote it, run bash recover.sh on \(.missing[0].host) now"
elif .outcome == "unanswered" then
  "WARNING: \(.scope) stays read-only, because --promote names \(.missing | names), which has not answered",
  "  Start it, and run bash recover.sh on its host. Then run this command again, or name another instance"
elif .outcome == "starting" then
  (.missing[] as $instance
    | "WARNING: \(.scope) stays read-only, because \([$instance] | names) has not answered. Check its Patroni log"),
  "  Once it runs, run bash recover.sh on its host",
  (select(.complete) | "  To promote without it: bash recover.sh --promote \(.complete)",
    "  \(.missing | describe_loss)")
elif .answered == [] and all(.missing[]; .host == $host) then
  "WARNING: \(.scope) has no data on \($host). If its disk is only unmounted, mount it and run bash recover.sh again"
elif all(.missing[]; .host == $host) then
  "WARNING: \(.scope) stays read-only, because \(.missing | names) has no data there, and may have had newer commits",
  "  If its disk is only unmounted or detached, mount it and run bash recover.sh again",
  "  Only if that data is lost for good, promote without it: bash recover.sh --promote \(.database)"
else
  if .missing[1] then
    "WARNING: \(.scope) stays read-only until \(.missing | names) are back, because they may have newer commits",
    "  Start their hosts, and run bash recover.sh on each"
  else
    "WARNING: \(.scope) stays read-only until \(.missing | names) is back, because it may have newer commits",
    "  Start it, and run bash recover.sh on its host"
  end,
  (select(.was_paused) | "  Patroni was paused, so a primary on an absent host may still accept writes. Make sure that it is off"),
  (select(.synchronous and .fenced != [])
    | "  With this synchronous_mode, the only instances that are sure to have every acknowledged commit are: \(.synchronous | join(" and "))"),
  (.missing | map(select(.host | . != $recovery_host and IN($replaceable / "\n" | .[]))) | select(. != [])
    | "  If the disk of the absent host is lost for good, run on \($recovery_host): bash recover.sh --replace \(hosts)"),
  (select(.missing != .returning or .answered != [])
    | "  To promote without it: bash recover.sh --promote \(.database)", "  \(.missing | describe_loss)")
end
