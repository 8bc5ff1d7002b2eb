# Turns the facts into findings for the operator, and assembles the report (format evidence/1).

# Builds one line of the triage report: its severity, its topic and its text.
def finding($level; $about; $what): {$level, $about, $what};
def host_label: "\(.id) (\(if .id == $host then "this host" else .address end))";

# Reports the state of one server's etcd. $old_hosts are the servers that still run the old cluster.
def server_finding($verdict; $old_hosts):
  {
    leader: (if IN(.id; $old_hosts[]) then ["problem", "has a leader in the old cluster"] else ["ok", "has a leader"] end),
    "no-leader": ["problem", "is running without a leader"],
    closed: ["problem", "is up, but etcd is not listening"],
    silent: ["problem", "is unreachable"],
    mute: ["unknown", "accepts connections, but did not report its health within \($limit) s"],
    none: ["unknown", "could not be probed within \($limit) s"],
    unsettled: ["unknown", "reports a leader, but cannot serve reads"],
    unasked: ["unknown", "is listening, but cannot be queried without certificates"],
    broken: ["unknown", "could not be queried: \(.detail // "no usable response on the etcd client port")"]
  }[.etcd] as [$level, $state]
  | finding($level; "hosts"; "\(host_label) \($state)" + if .revision then ", at revision \(.revision)" else "" end)
    + if .etcd == "closed" and .api != "409" and .id != $host and $verdict.state == "lost" then
        {remedy: "if a recovery has begun there (bash recover.sh --status), continue that recovery. Otherwise, if its data is intact, start it before you decide to recover"} else {} end;

# Reports the state of one client host. It runs no etcd, so only its API is probed. The API needs quorum.
def client_finding($verdict):
  (if .api == "200" then ["ok", "has a running Control Plane"]
    elif .apiPort == "closed" then ["problem", "is up, but its Control Plane is not listening", service_advice]
    elif .apiPort == "unreachable" then ["problem", "is unreachable"]
    elif .api == "409" then ["problem", "has not joined the cluster", "run bash recover.sh there"]
    elif .apiPort == null then ["unknown", "could not be probed within \($limit) s"]
    elif $verdict.state == "lost" then ["note", "is listening, but cannot serve requests without quorum"]
    elif .api == "timeout" then ["unknown", "accepts connections, but its API did not respond within \($limit) s"]
    elif .api == "failed" then ["unknown", "is listening, but its API could not be queried"]
    else ["problem", "is listening, but its API returns HTTP \(.api)", service_advice] end) as [$level, $state, $remedy]
  | finding($level; "hosts"; "client host \(host_label) \($state)")
    + if $verdict.state == "kept" then {$remedy} else {} end;

# Reports the state of each client host. Only the first 100 addresses are probed, so the rest are just counted.
def client_findings($verdict):
  map(select(.mode == "client"))
  | (.[] | select(.row < 100) | client_finding($verdict)),
    (map(select(.row >= 100)) | select(. != [])
      | finding("note"; "hosts"; "\(length) more client hosts were not probed") + {remedy: "see their status in GET /v1/hosts"});

def clock_finding:
  select(.id != $host and .clockGap != null and .clockGap > 30)
  | finding("problem"; "clocks"; "the clocks of \($host) and \(.id) differ by \(.clockGap) s")
    + {expected: "at most 30 s", found: "\(.clockGap) s", remedy: "synchronize them, for example with chronyc makestep"};

# Reports any voting members of etcd that the inventory does not list.
def membership_finding:
  select(unknown_voters != [])
  | finding("problem"; "hosts"; "voting members missing from the inventory: \(unknown_voters | join(", "))")
    + {expected: servers | join(", "), found: voter_lists[0] | join(", "), remedy: "update the inventory and recompile"};

def port_finding:
  (.actual | join(", ")) as $actual
  | finding("problem"; "hosts"; "the etcd \(.kind) port of \(.id) is \($actual), but \(.planned) in the inventory")
    + {expected: .planned, found: $actual, remedy: "correct the inventory and recompile"};

# Reports a database node whose promotion is on hold.
def hold_finding:
  finding("problem"; "holds"; "a recovery keeps database node \(.) read-only: none of its instances is promoted")
  + {remedy: "start the hosts of its instances, then run on the recovery host: bash recover.sh"};

def closed_node_finding:
  finding("problem"; "closed"; "database node \(.) is closed to clients until its copy is verified")
  + {remedy: "unless a recovery script is still running, run on this host: bash recover.sh"};

def alarm_finding:
  if .name == "NOSPACE" then
    finding("problem"; "alarms"; "etcd is out of space, and rejects writes")
    + {remedy: "do not recover. Paste this as root, to discard old revisions and clear the alarm:", commands}
  elif .name != null then
    finding("problem"; "alarms"; "etcd has raised the \(.name) alarm, and rejects writes")
    + {remedy: "the logs name the damaged member: stop its Control Plane, then on another server run bash recover.sh --reattach HOST"}
  else empty end;

# Reports a backup path whose file system does not respond.
def hanging_path_finding:
  finding("unknown"; "snapshot"; "the file system of \(.) does not respond, so no backup there was checked")
  + {remedy: "a recovery from a surviving server's own data needs no backup"};

def service_finding:
  if .service_state == "running" then finding("ok"; "controlPlane"; "the local Control Plane is running")
  elif .service_state == "stopped" then finding("problem"; "controlPlane"; "the local Control Plane is not running")
  else finding("unknown"; "controlPlane"; "could not determine whether the local Control Plane is running") end;

def data_finding:
  "last write \(.lastWrite // "unknown")" as $last_write
  | if .revision != null then finding("ok"; "data"; "the local etcd data is at revision \(.revision), \($last_write)")
    elif .state == "stopped" then finding("note"; "data"; "the local etcd member is stopped, \($last_write)")
      + {remedy: "to read its revision, run triage.sh --deep"}
    elif .state == "absent" then finding("problem"; "data"; "this host has no etcd data")
    elif .state == "unread" then finding("unknown"; "data"; "could not read the local etcd revision")
      + {remedy: "run triage.sh --limit 10 as root"}
    else empty end;

# Reports each required program that is missing or does not run.
def tool_findings:
  (.tools | to_entries[] | select(.value.state != "ok")
    | (.key | startswith("etcd")) as $is_etcd | (.key + if $is_etcd then " 3.6" else "" end) as $expected
    | (if .value.state == "unusable" then ", or does not run" else "" end) as $or_broken
    | finding("problem"; "tools"; "\($expected) is not installed\($or_broken)") + {$expected, found: .value.state}
      + if $is_etcd then {remedy: "get it from https://github.com/etcd-io/etcd/releases"} else {} end),
  (.tools_status | select(. != 0) | finding("unknown"; "tools";
    "could not check the tools" + if . == null then " within \($local_limit) s" else ": status \(.)" end));

# Reports a recovery that is unfinished on this host.
def recovery_finding:
  select(.state | IN("returned", "closed", "undone") | not)
  | finding("note"; "recoveries"; "recovery \(.folder) is unfinished on this host") + {remedy: "bash recover.sh --status"};

# Turns the result of a check into a finding. Only exit status 78 means that the check has found a problem. Any
# other failure means that the check was inconclusive.
def check_finding:
  (.name | split(".")[0]) as $about
  | if .status == 0 then finding("ok"; $about; .claim)
    elif $about == "registry" then
      finding("note"; $about; "if the image registry does not answer, each start of Postgres here may wait 30 s")
      + {remedy: "in that case, point the name of the registry at 127.0.0.1 in /etc/hosts: see no-registry.md"}
    elif .status == 78 then finding("problem"; $about; .error) + {remedy: .fix}
    elif .status == null then finding("unknown"; $about; "timed out verifying that \(.claim)") + {remedy: "add --limit 60"}
    else finding("unknown"; $about; "could not verify that \(.claim): \(.error // .last_line // "status \(.status)")")
      + {remedy: .fix} end;

def crash_finding:
  finding("unknown"; .name | split(".")[0]; "the \(.name) check crashed: \(.error)")
  + {remedy: "the crash says nothing about the cluster. Report it as a bug in plan"};

# Returns the checks to report, without the backup checks that never started. Backups are verified one at a
# time. So if several of those checks have timed out, all but the first were only waiting for their turn.
def reportable_checks:
  . - (map(select(.status == null and (.name | startswith("snapshot.")))) | sort_by(.name | length, .) | .[1:]);

read_probes | read_facts | . as $facts | verdict as $verdict | old_cluster_hosts as $old_hosts
| {
    format: "evidence/1", time: (now | todate), $cluster, $inventory, $host,
    machine: {name: $hostname, $bash, root: $is_root}, $verdict,
    hosts: (.hosts | map({(.id): del(.row, .id, .service, .address, .peerPort, .voters, .members)}) | add),
    data, certificates, tools, services, snapshots, recoveries, holds,
    unanswered: [.checks[] | select(.status == null).name],
    findings: [
      (.holds[] | hold_finding), (.closed_nodes[] | closed_node_finding), (.alarm | alarm_finding),
      (.hosts[] | select(.mode == "server") | server_finding($verdict; $old_hosts), clock_finding), membership_finding,
      (.hosts | client_findings($verdict)),
      (.port_conflicts[] | port_finding), service_finding, (.hanging_paths[] | hanging_path_finding),
      (.data | data_finding), tool_findings, (.recoveries[] | recovery_finding),
      (.crashes[] | crash_finding),
      (.checks | reportable_checks[] | select(IN(.name; $facts.crashes[].name) | not)
        | check_finding | with_orchestrator_advice($facts; $verdict))
      | .what |= gsub("[[:cntrl:]]"; " ")
    ]
  } + .extra
| del(.. | nulls)
