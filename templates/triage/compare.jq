# Ranks the server hosts and their backups by etcd revision, and recommends a recovery host.
# Input: [{file, evidence}], or {file, problem} for a file that could not be parsed.
# Arguments: $now (epoch seconds), $without (hosts to exclude), $preferred (the host that wins a tie).
# If the reports are inconsistent, outdated or incomplete, no host is recommended (null), because a wrong choice loses
# committed writes.

def comma_list: join(", ");
def plural($noun): "\(.) \($noun)\(if . == 1 then "" else "s" end)";
# Formats a number of seconds, such as "3 hours".
def duration:
  if . < 100 then plural("second")
  elif . < 6000 then . / 60 | round | plural("minute")
  elif . < 200000 then . / 3600 | round | plural("hour")
  else . / 86400 | round | plural("day") end;
# Converts an ISO 8601 time to epoch seconds, or to null if it is invalid.
def epoch: fromdateiso8601? // null;
def format_time: if . == null then "unknown" else sub("T"; " ") | sub("Z$"; " UTC") end;
# Describes how new a host's etcd data is, as "revision N, raft index N".
def position: "revision \(.revision)" + if .raftIndex then ", raft index \(.raftIndex)" else "" end;
# Says where a host's revision came from: its running etcd, a copy of its data, or another host's report.
def origin: {running: "reported by its etcd", copy: "read from a copy"}[.state] // "seen from \(.observer)";

# True if the input is a triage report, as triage.sh --json writes it.
def is_evidence:
  type == "object" and .format == "evidence/1" and all(.host, .cluster, .time; type == "string")
  and (.time | epoch) != null and (.hosts | type) == "object";

# Marks an input file with a `problem` if it is not a triage report.
def validate_file:
  if .problem != null or (.evidence | is_evidence) then .
  else {file, problem: "not the output of triage.sh --json (format evidence/1)"} end;

# An observation is what one triage report says about one server, which may be the report's own host or a peer.
# This function returns the fields that say which host made an observation, and when.
def observer_and_time: {observer: .host, time, at: (.time | epoch)};
# Returns what a triage report says about the host that wrote it.
def own_observation: {state: "unread"} + (.data // {}) + {host, etcd: .hosts[.host].etcd} + observer_and_time;
# Returns what a triage report says about each of the other servers.
def peer_observations:
  . as $report | .hosts | to_entries[] | select(.value.mode == "server" and .key != $report.host)
  | .value + {state: "seen", host: .key} + ($report | observer_and_time);
# Picks the newest observation. In a tie, prefers one that saw an etcd leader.
def latest: sort_by(.at, .etcd == "leader") | last;

# Lists the server hosts in inventory order.
def server_ids:
  reduce (.[].hosts | to_entries[] | select(.value.mode == "server") | .key) as $id ([]; . + ([$id] - .));

# Returns the most reliable observation of a host: its own latest report, or else a peer's. A stopped etcd
# reports no revision. An earlier result of triage.sh --deep is then used, if etcd has not written since.
def summarize_host($id; $reports):
  ([$reports[] | own_observation | select(.host == $id)] | sort_by(.at)) as $own
  | ([$reports[] | peer_observations | select(.host == $id)] | sort_by(.at)) as $remote
  | ($own | last) as $current
  | ([$own[] | select(.state == "copy" and .lastWrite == $current.lastWrite)] | last) as $from_copy
  | ([$remote[] | select(.revision != null)] | last) as $from_peer
  | if $current.state == "stopped" and $from_copy != null then $from_copy
    elif $current != null and ($current.state != "unread" or $from_peer == null) then $current
    else $from_peer // ($remote | last) // {host: $id, state: "unknown"} end
  | .observations = $own + $remote
  | .reachable = any($remote[]; .etcd | IN(null, "none", "silent") | not);

# Sorts the hosts with a known revision, best first. The raft index only breaks ties, and only if all tied hosts report
# one.
def rank_hosts:
  map(select(.revision != null)) | group_by(-.revision)
  | map(all(.raftIndex != null) as $comparable | to_entries
      | sort_by(if $comparable then -.value.raftIndex else 0 end, .value.host != $preferred, .key)[].value);

# True if a backup has a known revision and CA, and a good checksum. A raw copy needs no checksum.
def is_verified: .revision != null and .ca != null and (.kind == "raw" or .checksum == "good");
def is_damaged: .checksum == "bad" or .kind == "broken";

# Describes what would be lost by restoring the input (a host or a backup) instead of $best, the newest data.
def loss($best):
  ($best.revision - .revision) as $behind
  | (if .lastWrite and $best.lastWrite then ($best.lastWrite | epoch) - (.lastWrite | epoch) else null end) as $seconds
  | if $behind > 0 then "\($behind | plural("revision")) behind \($best.host), "
      + if $seconds == null then "time span unknown"
        elif $seconds <= 0 then "time span unknown (its files were modified later)"
        else "about \($seconds | duration) of writes" end
    elif .raftIndex and $best.raftIndex and .raftIndex < $best.raftIndex then
      "same revision, raft index \($best.raftIndex - .raftIndex) lower"
    else "no loss" end;

# Reports an error if the triage reports come from different clusters, because revisions of different etcd
# clusters cannot be compared.
def different_cluster_problems($reports; $hosts):
  ([$reports[].cluster] | unique | select(length > 1)
    | "the files come from different clusters (\(comma_list)). Compare the files of one cluster"),
  ([$reports[].certificates.ca // empty] | unique | select(length > 1)
    | "the hosts have different CAs (\(map(.[0:12]) | comma_list)), so they belong to different clusters"),
  ([$hosts[] | select(.revision != null and .clusterId != null)] | select(map(.clusterId) | unique | length > 1)
    | "the hosts belong to different etcd clusters (\(map("\(.host): \(.clusterId)") | comma_list)), so their "
      + "revisions cannot be compared. One of them may already have been restored");

# Reports an error for a host that has an etcd leader, because no recovery may begin then.
def leader_problem:
  select(.etcd == "leader")
  | "\(.host) has a leader: either quorum is intact or a recovery has started. Run bash recover.sh --status, "
    + "or run triage.sh again";

# Reports an error if a host's triage report is out of date, or if another report contradicts it.
def outdated_report_problems($newest):
  . as $host | (.observations | latest) as $latest
  | (select(.state != "seen" and .at != null and .at < $newest - 12 * 3600)
      | "the triage report from \(.host) is \($newest - .at | duration) older than the newest. Collect it again"),
    (select(.etcd == "leader" and $latest.etcd != "leader")
      | "\(.host) had a leader at \(.time | format_time), but \($latest.observer) saw none later. Collect its "
        + "evidence again or, if it is down, exclude it with --without \(.host)"),
    (select(.revision != null) | .observations
      | map(select(.revision != null and .revision > $host.revision)
          | select(.clusterId == null or $host.clusterId == null or .clusterId == $host.clusterId))
      | select(length > 0) | (map(.revision) | max) as $highest
      | if any(.at > $host.at) then "\($host.host) has advanced from revision \($host.revision) to \($highest) since "
          + "\($host.time | format_time). Collect its evidence again"
        else "\($host.host) went back from revision \($highest) to \($host.revision) at \($host.time | format_time). "
          + "Its data was replaced" end);

# Reports a host that is up, but whose revision is unknown. Such a host may have newer data than $best.
def unknown_revision_problem($best):
  "or exclude it with --without \(.host)" as $alternative
  | if .state == "stopped" then "\(.host) is stopped and its revision is unknown"
      + (if .raftIndexAtLeast and $best.raftIndex and .raftIndexAtLeast > $best.raftIndex then
          ". It is ahead of \($best.host), at raft index \(.raftIndexAtLeast) or higher" else "" end)
      + ". Run bash triage.sh --json --deep there, \($alternative)"
    elif .state == "unread" then
      "the revision of \(.host) could not be read. Run triage.sh --limit 10 there as root, \($alternative)"
    elif .state != "absent" and .reachable then
      "\(.host) is up but its revision is unknown. Run triage.sh there, \($alternative)"
    else empty end;

# Returns remarks about hosts that are missing from the ranking, or that tie for first place.
def ranking_remarks($hosts; $ranking):
  ([$hosts[] | select(.revision == null and (.reachable | not) and (.state | IN("seen", "unknown"))).host]
    | select(length > 0)
    | "unreachable and not compared: \(comma_list). If you can still log in to one, run triage.sh there first"),
  ($hosts[] | select(.state == "absent") | "\(.host) has no etcd data"),
  ([$ranking[] | select(.clusterId == null).host] | select(length > 0)
    | "the etcd cluster ID of \(comma_list) is unknown and was not compared. Run triage.sh --limit 10"),
  ([$ranking[] | select(.revision == $ranking[0].revision and .raftIndex == $ranking[0].raftIndex).host]
    | select(length > 1) | "\(comma_list) are tied. Any of them can be the recovery host"),
  ($without | select(length > 0) | "excluded from the comparison: \(comma_list)");

# Returns remarks if the triage reports are old, were made far apart, or come from different inventories.
def report_age_remarks($reports):
  ([$reports[].time | epoch] | select(length > 0)
    | (max - min | select(. > 1800)
        | "the files were collected \(duration) apart. A host that kept running may have advanced since"),
      ($now - max | select(. > 3600)
        | "the newest triage report is \(duration) old. Collect it again if any host has run since")),
  ([$reports[].inventory] | unique | select(length > 1) | "the files come from bundles of different inventories");

# Points out an unverified backup that might have the newest data, because such a backup is never recommended.
def unverified_backup_note($best):
  select((is_verified or is_damaged | not) and (.revision == null or $best.revision == null or .revision > $best.revision))
  | "backup \(.path) on \(.host) (revision \(.revision // "unknown")) is not verified and was not compared. Run triage.sh "
    + if .kind == "encrypted" then "--identity KEYFILE there" else "--limit 60 there" end;

# Repeats the problems that triage.sh found on the recommended host. Problems with other hosts or with the Control
# Plane are left out, because they are expected after a loss of quorum.
def recommended_host_remarks($reports; $host):
  [$reports[] | select(.host == $host)] | max_by(.time) | .findings[]?
  | select(.level == "problem" and (.about | IN("hosts", "controlPlane") | not))
  | "on \($host): \(.what)";

def format_lines($reports):
  . as $result
  | "Compared \($reports | length | plural("file")) from cluster \($reports[0].cluster // "unknown"), collected "
      + ([$reports[].time] | [min, max] | unique | map(format_time) | join(" to ")),
    (.ranking | to_entries[] | (.key + 1) as $rank | .value
      | "\($rank). \(.host): \(position), last write \(.lastWrite | format_time), \(.source)"
        + if .host == $result.host and $result.snapshot == null then "" else "; \(.loss)" end),
    (.snapshots[] | "   backup \(.path) on \(.host): revision \(.revision), taken \(.written | format_time)"
        + if .host == $result.host and .path == $result.snapshot.path then "" else "; \(.loss)" end),
    "NOTE: \(.notes[])",
    "ERROR: \(.problems[])",
    if .host == null then "No recovery host is recommended. Fix the errors above and compare again."
    else "Recover on \(.host): \(.because)." end;

map(validate_file) as $files
| [$files[] | select(.problem == null).evidence] as $reports
| ([$reports[].time | epoch] | max) as $newest
| [($reports | server_ids) - $without | .[] | summarize_host(.; $reports)] as $hosts
| ($hosts | rank_hosts) as $ranking
| [$reports[] | select(.host | IN($without[]) | not) | .host as $host | .snapshots[]?
    | . + {$host, lastWrite: .written}] as $backups
| ($backups | map(select(is_verified)) | unique_by([-.revision, .host, .path])) as $verified
| [$verified[] | select($ranking == [] or .revision > $ranking[0].revision)][0] as $best_backup
# If only one host has data and there is no verified backup, recommend that host even without its revision.
| ([$hosts[] | select((.state | IN("stopped", "unread")) or (.state != "absent" and .reachable))]
    | if length == 1 and $ranking == [] and $verified == [] and .[0].state != "seen" then .[0] else null end) as $sole_host
| ($best_backup // $ranking[0] // $sole_host) as $best
| [
    ($files[] | select(.problem != null) | "\(.file): \(.problem). Collect it again, or omit the file"),
    (select($reports == []) | "there is no triage report to compare. Run bash triage.sh --json on each host"),
    different_cluster_problems($reports; $hosts),
    # Restoring while any host has an etcd leader causes split brain, so excluded hosts are checked too.
    ([$reports[] | own_observation, peer_observations] | group_by(.host)[] | latest | leader_problem),
    ($hosts[] | outdated_report_problems($newest)),
    ($hosts[] | select(.revision == null and .host != $sole_host.host) | unknown_revision_problem($ranking[0])),
    (select($reports != [] and $best == null)
      | "no host has readable data or a verified backup. Restore a backup with bash recover.sh --from FILE")
  ] as $problems
| if $problems != [] then {host: null, because: null, snapshot: null}
  elif $best_backup != null then
    {host: $best.host, because: "its backup has the highest revision, \($best.revision)", snapshot: ($best | {path, revision})}
  elif $sole_host != null then {host: $best.host, because: "it is the only host known to have data", snapshot: null}
  else {host: $best.host, snapshot: null,
    because: "it has the highest revision of the hosts compared (\([$ranking[] | "\(.host): \(.revision)"] | comma_list))"}
  end
| .problems = $problems
| .notes = [ranking_remarks($hosts; $ranking), report_age_remarks($reports),
    ($backups[] | unverified_backup_note($best)), recommended_host_remarks($reports; $best.host)]
| .ranking = [$ranking[] | {host, revision, raftIndex, clusterId, lastWrite, time, source: origin, loss: loss($best)}]
| .snapshots = [$verified[] | {host, path, revision, written, loss: loss($best)}]
| .lines = [format_lines($reports)]
