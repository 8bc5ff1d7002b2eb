# Turns the output of the probes into facts for the triage report (format evidence/1). A probe is a command with
# which triage.sh collects one kind of fact. A value that no probe reported is null.
# Input: "PROBE:LINE" lines. The functions below take an object with the lines of each probe.

# Reads all input lines into an object that maps the name of each probe to its lines of output.
def read_probes:
  reduce (inputs | rtrimstr("\r") | capture("^(?<probe>[^:]+):(?<text>.*)")) as $line ({}; .[$line.probe] += [$line.text]);
# Parses text as JSON, or returns it unchanged if it is not JSON.
def parse_value: . as $text | [fromjson?] | if length == 0 then $text else .[0] end;
# Returns each "KEY VALUE" line of a probe's output as {key, value}.
def pairs($probe): .[$probe][]? | capture("^(?<key>[\\w.-]+) (?<value>.+)") | .value |= parse_value;
# Returns a probe's "KEY VALUE" lines as one object.
def fields($probe): [pairs($probe)] | from_entries;
# Returns the JSON responses in a probe's output.
def bodies($probe): .[$probe][]? | select(test("^[\\[{]")) | parse_value;
# Returns the first capture group of the first match of $pattern in a probe's output, or null.
def first_match($probe; $pattern): [.[$probe][]? | match($pattern; "i").captures[0].string][0];
def cluster_id($probe): first_match($probe; "^x-etcd-cluster-id: ([0-9a-f]+)");
def exit_status($probe): .[$probe + ".status"][0] | if . == null then null else tonumber end;
# Whether a probe never finished, or exited with the timeout status of curl (28) or timeout (124).
def timed_out($probe): exit_status($probe) | IN(null, 28, 124);
# Removes an object's null fields.
def known: with_entries(select(.value != null));

# Returns the state of a host's API port, and the HTTP status of its API (or "timeout" or "failed").
def api_state($probe):
  fields($probe) as $result
  | {apiPort: $result.port, api: (
      if $result.port != "open" then null
      elif $result.http | tostring | test("^[1-5]") then $result.http | tostring
      elif timed_out($probe) then "timeout"
      else "failed" end)};

# Returns the difference in seconds between this clock and the Date header of another host's response.
def clock_skew($probe):
  [(first_match($probe; "^date: (.*) GMT") | strings | strptime("%a, %d %b %Y %H:%M:%S") | mktime)
    - (fields($probe).received | numbers) | fabs][0];

# Names the state that probe_etcd_member has found at one address, or the reason why it has found none.
# server_finding in findings.jq says what each name means. A leader in the metrics does not prove quorum,
# because a learner keeps reporting a leader that is gone.
def member_state($row; $api):
  fields("client.\($row)").port as $client_port | fields("peer.\($row)") as $peer | fields("metrics.\($row)") as $metrics
  | ((.["member.\($row)"][-1] // "") / " ") as [$state, $revision, $_, $has_leader]
  | [bodies("client.\($row)") | objects] as [$member_list]
  | [bodies("peer.\($row)") | arrays] as [$members]
  | [$client_port, $peer.port, $api.apiPort] as $ports
  | ($metrics | {memberId, raftIndex, committed, keys, databaseBytes}) + {
      etcd: (if $api.api == "200" or $state == "serving" then "leader"
        elif $state == "running" and $has_leader == "no" then "no-leader"
        elif $metrics.hasLeader == 1 then "unsettled"
        elif $state == "running" and $members != null then "peer-only"
        elif any($ports[]; . == null) then
          if any(timed_out("client.\($row)", "peer.\($row)", "api.\($row)"); .) then "none" else "broken" end
        elif all($ports[]; . == "unreachable") then "silent"
        elif all($ports[]; . != "open") or $api.api == "409" then "closed"
        elif $has_certificates | not then "unasked"
        elif timed_out("client.\($row)") or timed_out("member.\($row)") then "mute"
        else "broken" end),
      detail: (first_match("client.\($row)"; "^((?:curl|timeout|.*: connect): .*)")
        // if $state == "unknown" and $member_list then "no usable response on the etcd peer port" else null end),
      peerPort: $peer.port,
      clusterId: cluster_id("peer.\($row)"),
      revision: ($metrics.revision // [select($state == "running") | $revision | parse_value | numbers][0]),
      raftTerm: [$member_list.header.raft_term | values | tonumber][0],
      clockGap: clock_skew("client.\($row)"),
      members: [($members // $member_list.members // [])[] | {name, peerURLs, clientURLs}],
      voters: (if $members == null then null else [$members[] | select(.isLearner | not) | .name // ""] end)
    };

# Decides the state of each etcd member that responds only on its peer port. If the responding members are
# too few to elect a leader, it is taken to have restarted without one, and becomes "no-leader". Otherwise
# it is taken to be stalled, and becomes "mute".
def classify_peer_only_members:
  ([.[] | select(.etcd | IN(null, "silent", "closed") | not).id] | unique) as $responding
  | map(if .etcd != "peer-only" then .
      elif (.voters - $responding | length) * 2 >= (.voters | length) then .etcd = "no-leader"
      else .etcd = "mute" end);

# Lists the hosts in inventory order. For a host with several addresses, the most informative result is used.
def read_hosts:
  {leader: 0, "no-leader": 1, unsettled: 2, unasked: 3, broken: 4, mute: 5, none: 6, closed: 7, silent: 8} as $rank
  | [(.endpoints | keys[]) as $row | (.endpoints[$row] | split(" ")) as [$id, $mode, $service, $address]
      | api_state("api.\($row)") as $api
      | {$row, $id, $mode, $service, $address} + $api + if $mode == "server" then member_state($row; $api) else {} end]
  | classify_peer_only_members | group_by(.id)
  | map(sort_by($rank[.etcd // "none"], .apiPort != "open")[0] + {addresses: map(del(.row, .id, .mode, .service, .voters, .members))})
  | sort_by(.row);

# Describes this host's etcd data. Its `state` says whether and how the revision could be read.
def read_local_data($own):
  fields("data") as $files
  | if $own.mode == "client" then {state: "client"}
    elif $own.revision != null then
      $files + ($own | {state: "running", revision, raftIndex, raftTerm, committed, keys, clusterId, memberId})
    elif $files.inUse != false or ($own.etcd | IN("silent", "closed") | not) then $files + {state: "unread"}
    elif $files.database == "absent" then $files + {state: "absent"}
    elif exit_status("deep") == 0 then
      $files + (fields("deep") | {state: "copy", revision, keys, memberId}) + {clusterId: cluster_id("deep")}
    else $files + {state: "stopped"} end;

def read_backups:
  [([keys[] | capture("^snapshot[.](?<number>[0-9]+)$").number | tonumber] | sort[]) as $number
    | fields("snapshot.\($number)") | [.manifest | objects] as [$manifest]
    | {path, bytes, kind, checksum, ca, written: [$manifest.created, .modified | numbers | todate][0]}
      + ($manifest | {revision, keys, storage: .storageVersion})];

# Returns the CA's fingerprint, and the expiry time of each certificate.
def read_certificates:
  fields("certificates") | {ca: .fingerprint, until: ({ca, "etcd-user", "etcd-server"} | known | map_values(todate))};

# Returns the result of each check of triage.sh. `claim` is what the check verifies, such as "X is intact".
def read_check_results:
  [(keys[] | select(endswith(".claim")) | rtrimstr(".claim")) as $name
    | {$name, claim: .[$name + ".claim"][0], status: exit_status($name), last_line: (.[$name] // [] | last),
       error: .[$name + ".error"][0], fix: .[$name + ".fix"][0]}];

# Finds bash errors in the output of the probes. Inside a condition, bash reports an error and carries on, so
# the exit status of a probe does not reveal every crash.
def read_crashes:
  [keys[] as $name | {$name, error: first_match($name; "(triage[.]sh: line [0-9]+: .*)")} | select(.error)];

# Lists the inventory's etcd ports that are wrong, according to the member list of any server.
def read_port_conflicts($hosts):
  def port: sub(".*:"; "");
  [(.endpoints[] | split(" ")) as [$id, $mode, $_, $_, $_, $client_url, $peer_url]
    | $hosts[].members[]? | select(.name == $id)
    | {kind: "client", planned: $client_url, actual: .clientURLs}, {kind: "peer", planned: $peer_url, actual: .peerURLs}
    | {$id, kind, planned: (.planned | port), actual: [.actual[]? | port] | unique}
    | select(.actual != [] and ([.planned] - .actual != []))]
  | unique;

def read_facts:
  read_hosts as $hosts | ($hosts[] | select(.id == $host)) as $own
  | {
      $hosts, $own, data: read_local_data($own), snapshots: read_backups, certificates: read_certificates,
      checks: read_check_results, crashes: read_crashes,
      service_state: fields("controlPlane").state, is_misconfigured: (exit_status("service") == 78),
      tools: (fields("tools") | map_values({state: .})), tools_status: exit_status("tools"),
      services: (fields("services") | with_entries(select(.key | IN($hosts[].service)))),
      port_conflicts: read_port_conflicts($hosts), hanging_paths: (.hanging // []),
      orchestrator_state: fields(orchestrator_probe),
      closed_nodes: [.closed[]? | select(contains(":"))],
      holds: (any(.holds[]?; . == "complete") as $is_complete
        | [.holds[]? / " " | select(.[1] == "held" or (.[1] == "held-here" and ($is_complete | not)))[0]] | unique),
      alarm: {name: fields("alarm").alarm, commands: [.alarm[]? | select(startswith("command ")) | ltrimstr("command ")]},
      recoveries: [pairs("recoveries") | {folder: .key, state: .value}],
      # The orchestrator's probes print lines of the form "evidence JSON". Merge those objects into the report.
      extra: (reduce (pairs(keys[]) | select(.key == "evidence").value | objects) as $part ({}; . * $part))
    };
