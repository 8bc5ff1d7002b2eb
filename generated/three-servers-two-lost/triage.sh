#!/usr/bin/env bash
# triage.sh: report whether etcd has lost quorum, and find the best host to recover on
#
# Cluster acme. Read-only. Run it as root on any host. A probe that times out is reported as unknown.
# To choose a recovery host, save the output of --json on every server that is up, then run on any machine:
#   bash triage.sh --compare FILE...
#
# Options:
#   --json   print the result as JSON, and the report on standard error
#   --limit N   wait up to N seconds for every probe (default: 2 for the network, 25 for local checks)
#   --deep DIR   read a stopped member's revision from a copy of its data, in memory if DIR is omitted
#   --from FILE   also verify this backup
#   --identity FILE   the age private key for an encrypted backup; - reads it from standard input
#   --host HOST   which host this is, if several run on this machine
#   --compare   rank the hosts and backups in the given files by revision
#   --without HOST,HOST   with --compare: exclude hosts whose data cannot be read
#   --watch-line   run before/watch.sh
#   --metrics   run before/watch.sh --metrics
#
# Exit status: 0 quorum is intact, or a host is recommended; 3 quorum is lost; 64 usage error; 69 a tool is missing;
# 75 inconclusive; 78 split brain, not a host of this cluster, or no host can be recommended.

# Restart in a clean environment, so that the caller's proxies, variables, functions and tracing have no effect.
# A copy with Windows line endings, or one piped into bash, exits here.
awk '/\r$/ { exit 1 }' "$0" || { echo 'Copy this file again unchanged, and run: bash FILE'; exit 64; } #
if test "${CLEAN:-}" != "$$"; then # POSIX syntax, in case it was started with sh
  POSIXLY_CORRECT=1 # keeps a function from overriding exec
  exec /usr/bin/env -i CLEAN="$$" LC_ALL=C TMPDIR=/dev/shm SUDO_USER="${SUDO_USER:-}" \
    PLAN_GUIDED="${PLAN_GUIDED:-}" PLAN_LOCK_FD="${PLAN_LOCK_FD:-}" PLAN_VERIFIED_TOOLS="${PLAN_VERIFIED_TOOLS:-}" \
    DOCKER_CONFIG=/nonexistent DOCKER_HOST='unix:///var/run/docker.sock' \
    PATH='/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin' bash -p "$0" "$@"
fi

readonly CLUSTER='acme'
readonly DEADLINE_SWARM='0'
readonly -a API_TLS=()
readonly -a HOSTS=('host-1' 'host-2' 'host-3')
readonly -a SERVERS=('host-1' 'host-2' 'host-3')
declare -A ADDRESSES_OF=(['host-1']='192.168.104.1' ['host-2']='192.168.104.2' ['host-3']='192.168.104.3')
readonly -A MACHINE_ID_OF=(['host-1']='' ['host-2']='' ['host-3']='')
readonly -a BUNDLED_TOOLS=()
readonly -A OPTION_SYNTAX=(
  ['--json']=''
  ['--limit']='N'
  ['--deep']='DIR'
  ['--from']='FILE'
  ['--identity']='FILE'
  ['--host']='HOST'
  ['--compare']=''
  ['--without']='HOST,HOST'
  ['--watch-line']=''
  ['--metrics']=''
)
readonly INVENTORY_DIGEST='f8fdf3b0bc7620fccd06a5dca21d208fc2df932b6021d3b013dc3d05b79d0296'
readonly PLANNED_BACKUP=''
readonly -a ENDPOINTS=( # host, mode, service, address, API URL, etcd client URL, etcd peer URL, data directory
  'host-1 server control-plane_host-1 192.168.104.1 http://192.168.104.1:3000 https://192.168.104.1:2379 https://192.168.104.1:2380 /data/pgedge/control-plane'
  'host-2 server control-plane_host-2 192.168.104.2 http://192.168.104.2:3000 https://192.168.104.2:2379 https://192.168.104.2:2380 /data/pgedge/control-plane'
  'host-3 server control-plane_host-3 192.168.104.3 http://192.168.104.3:3000 https://192.168.104.3:2379 https://192.168.104.3:2380 /data/pgedge/control-plane'
)

main() {
  local flag
  parse_triage_arguments "$@"
  for flag in --metrics --watch-line; do
    if [[ -n "${OPTIONS["${flag}"]:-}" ]]; then exec bash "${SELF%/*}/before/watch.sh" "${flag}"; fi
  done
  use_bundled_tools
  require_commands jq
  if [[ -n "${OPTIONS[--compare]:-}" ]]; then
    compare_evidence "${EVIDENCE_FILES[@]}"
    return
  fi

  require_commands curl ip
  find_host
  SCRATCH=$(mktemp -d /dev/shm/plan-triage.XXXXXXXX) # in memory, because opened backups hold secrets
  trap remove_probe_files EXIT
  load_identity
  load_local_host
  if [[ -n "${OPTIONS[--deep]:-}" ]]; then create_copy_dir "${OPTIONS[--deep]}"; fi
  run_probes
  report_evidence
}

# Takes out what parse_options does not support: file arguments, and --deep without a value.
parse_triage_arguments() {
  local -a options=()
  while (($# > 0)); do
    if [[ "$1" != -* ]]; then
      EVIDENCE_FILES+=("$1")
    elif [[ "$1" == '--deep' && "${2:--}" == -* ]]; then
      options+=(--deep /dev/shm)
    elif (($# > 1)) && [[ -n "${OPTION_SYNTAX["$1"]:-}" ]]; then
      options+=("$1" "$2")
      shift
    else
      options+=("$1")
    fi
    shift
  done
  parse_options "${options[@]}"
  LIMIT="${OPTIONS[--limit]:-2}" LOCAL_LIMIT="${OPTIONS[--limit]:-25}"

  if [[ -z "${OPTIONS[--compare]:-}" ]] && ((${#EVIDENCE_FILES[@]} > 0)); then
    die 64 "unexpected argument ${EVIDENCE_FILES[0]}" 'see bash triage.sh --help'
  elif [[ -n "${OPTIONS[--compare]:-}" ]] && ((${#EVIDENCE_FILES[@]} == 0)); then
    die 64 '--compare needs at least one file' 'name the files written by triage.sh --json'
  elif [[ -n "${OPTIONS[--from]:-}" ]] && is_responding "${OPTIONS[--from]}" && [[ ! -f "${OPTIONS[--from]}" ]]; then
    die 64 "backup ${OPTIONS[--from]} not found" 'correct the path after --from'
  fi
}

run_probes() {
  mkdir -- "${SCRATCH}/probes"
  start_network_probes
  start_probe controlPlane collect_service_state container
  start_check swarm 'Docker and the Swarm are working' check_swarm
  start_probe services collect_replicas
  start_check service "nothing in ${SERVICE} contradicts the inventory" require_service_as_planned "${DATA_DIR}"
  start_probe tools collect_tools 'docker' curl flock getent ip jq openssl tar
  if ((EUID == 0)); then start_data_probes; fi # other users cannot tell missing files from unreadable ones
  wait_for_probes "${LOCAL_LIMIT}"

  if [[ -n "${COPY_DIR}" ]]; then
    start_check deep 'etcd starts on a copy of the local data' check_stopped_member
    wait_for_probes 900
  fi
}

# Prints the report, and exits with the status of the verdict.
report_evidence() {
  local is_root='false' has_certificates='false' evidence status
  if ((EUID == 0)); then is_root='true'; fi
  if [[ -r "${ETCDCTL_KEY}" ]]; then has_certificates='true'; fi
  cd -- "${SCRATCH}/probes"
  printf '%s\n' "${ENDPOINTS[@]}" >endpoints
  evidence=$(grep -aH '' -- * | jq -Rn --arg cluster "${CLUSTER}" --arg inventory "${INVENTORY_DIGEST}" \
    --arg host "${HOST}" --arg hostname "${HOSTNAME}" --arg bash "${BASH_VERSION}" --arg limit "${LIMIT}" \
    --arg local_limit "${LOCAL_LIMIT}" --argjson is_root "${is_root}" \
    --argjson has_certificates "${has_certificates}" "${EVIDENCE_JQ}")
  if [[ -n "${OPTIONS[--json]:-}" ]]; then printf '%s\n' "${evidence}"; fi
  jq -r "${REPORT_JQ}" <<<"${evidence}" | print_report
  status=$(jq '{kept: 0, lost: 3, unclear: 75, split: 78}[.verdict.state]' <<<"${evidence}")
  exit "${status}"
}

# With --json, standard output is reserved for the JSON.
print_report() {
  if [[ -n "${OPTIONS[--json]:-}" ]]; then add_sudo >&2; else add_sudo; fi
}

# ---- jq programs

read -rd '' EVIDENCE_JQ <<'JQ' || true
def orchestrator_probe: "swarm";

# Phase 1 refuses to run while etcd has quorum, so a Swarm that has lost its own needs other advice.
def with_orchestrator_advice($facts; $verdict):
  if .about != "swarm" or $verdict.state != "kept" then .
  elif $facts.orchestrator_state.revivable then
    .remedy = "start the other managers. If most are lost for good, paste this on one manager only. It restarts "
      + "that host's containers; running managers rejoin within two minutes, and etcd needs no recovery:"
    | .commands = ["docker swarm init --force-new-cluster --advertise-addr \($facts.orchestrator_state.address // $facts.own.address)"]
  elif $facts.orchestrator_state.orphaned then
    .remedy = "start a manager, or run triage.sh on one that is up. If none is left, run docker swarm leave --force "
      + "on every host, which stops its containers, then bash recover.sh on one server: it creates a new Swarm"
  else . end;

# The rule for "is quorum lost". Phases 1 to 4 and triage.sh apply it; watch.sh is tested against it.
# Its input lists every server as {id, state, voters}. The states are those of probe_server, and `startable` for a
# stopped member with intact data. `voters` is the member list that the server reports, or null.

def quorum_size: length / 2 | floor + 1;
def ids_in(states): map(select(.state | IN(states)).id);

# Members may disagree about who votes, so every list is counted. The inventory counts only if no member answers.
def reported_voter_lists: [.[].voters | values] as $lists | if $lists == [] then [map(.id)] else $lists end;
def list_unknown_voters: (reported_voter_lists | add | unique) - map(.id) - ["(unstarted)"];

# Counts the voters that can run, in the list that comes closest to a majority.
def count_voters:
  ids_in("running", "startable") as $can_run
  | reported_voter_lists
  | map({total: length, required: quorum_size, available: map(select(IN($can_run[])))}
    | .missing = .required - (.available | length))
  | min_by(.missing);

# `hosts` are the servers that the verdict is due to.
def assess_quorum:
  count_voters as $count
  | if ids_in("serving") != [] then {verdict: "kept", hosts: ids_in("serving")}
    elif ids_in("unknown") != [] then {verdict: "inconclusive", hosts: ids_in("unknown")}
    elif list_unknown_voters != [] then {verdict: "unknown-voter", hosts: list_unknown_voters}
    elif $count.missing <= 0 then {verdict: "electable", hosts: $count.available}
    else {verdict: "lost", hosts: $count.available} end
  | . + ($count | {required, missing,
      tally: "\(.available | length) of \(.total) voting members can run, \(.required) required"});

# Turns the output of the probes into the facts of evidence/1. A value that no probe reported stays null.
# Input: "PROBE:LINE" lines. The functions below take an object with the lines of each probe.

def read_probes:
  reduce (inputs | rtrimstr("\r") | capture("^(?<probe>[^:]+):(?<text>.*)")) as $line ({}; .[$line.probe] += [$line.text]);
def parse_value: . as $text | [fromjson?] | if length == 0 then $text else .[0] end;
def pairs($probe): .[$probe][]? | capture("^(?<key>[\\w.-]+) (?<value>.+)") | .value |= parse_value;
def fields($probe): [pairs($probe)] | from_entries;
def bodies($probe): .[$probe][]? | select(test("^[\\[{]")) | parse_value;
def first_match($probe; $pattern): [.[$probe][]? | match($pattern; "i").captures[0].string][0];
def cluster_id($probe): first_match($probe; "^x-etcd-cluster-id: ([0-9a-f]+)");
def exit_status($probe): .[$probe + ".status"][0] | if . == null then null else tonumber end;
def timed_out($probe): exit_status($probe) | IN(null, 28, 124);
def known: with_entries(select(.value != null));

def api_state($probe):
  fields($probe) as $result
  | {apiPort: $result.port, api: (
      if $result.port != "open" then null
      elif $result.http | tostring | test("^[1-5]") then $result.http | tostring
      elif timed_out($probe) then "timeout"
      else "failed" end)};

def clock_gap($probe):
  [(first_match($probe; "^date: (.*) GMT") | strings | strptime("%a, %d %b %Y %H:%M:%S") | mktime)
    - (fields($probe).received | numbers) | fabs][0];

# A learner keeps naming a leader that is gone, so only a successful read proves quorum.
def member_state($row; $api):
  fields("client.\($row)").port as $client_port | fields("peer.\($row)") as $peer | fields("metrics.\($row)") as $metrics
  | [bodies("client.\($row)") | objects] as [$health, $member_list]
  | [bodies("peer.\($row)") | arrays] as [$members]
  | [$client_port, $peer.port, $api.apiPort] as $ports
  | ($metrics | {memberId, raftIndex, committed, keys, databaseBytes}) + {
      etcd: (if $api.api == "200" or $health.health == "true" then "leader"
        elif $metrics.hasLeader == 1 then "unsettled"
        elif $metrics.hasLeader == 0 or $health.reason == "RAFT NO LEADER" then "no-leader"
        elif $members != null then "peer-only"
        elif any($ports[]; . == null) then "none"
        elif all($ports[]; . == "unreachable") then "silent"
        elif all($ports[]; . != "open") or $api.api == "409" then "closed"
        elif $has_certificates | not then "unasked"
        elif timed_out("client.\($row)") then "mute"
        else "broken" end),
      detail: first_match("client.\($row)"; "^(curl: .*)"),
      peerPort: $peer.port,
      clusterId: cluster_id("peer.\($row)"),
      revision: ($metrics.revision // [bodies("peer.\($row)") | objects][0].header.revision),
      raftTerm: [$member_list.header.raft_term | values | tonumber][0],
      clockGap: clock_gap("client.\($row)"),
      members: [($members // $member_list.members // [])[] | {name, peerURLs, clientURLs}],
      voters: (if $members == null then null else [$members[] | select(.isLearner | not) | .name // ""] end)
    };

# A member that responds only to peers has either restarted without a leader or is stalled. It counts as leaderless
# only if too few members respond to elect one.
def resolve_peer_only:
  ([.[] | select(.etcd | IN(null, "silent", "closed") | not).id] | unique) as $responding
  | map(if .etcd != "peer-only" then .
      elif (.voters - $responding | length) * 2 >= (.voters | length) then .etcd = "no-leader"
      else .etcd = "mute" end);

# Lists the hosts in inventory order. The most informative address speaks for each.
def read_hosts:
  {leader: 0, "no-leader": 1, unsettled: 2, unasked: 3, broken: 4, mute: 5, none: 6, closed: 7, silent: 8} as $rank
  | [(.endpoints | keys[]) as $row | (.endpoints[$row] | split(" ")) as [$id, $mode, $service, $address]
      | api_state("api.\($row)") as $api
      | {$row, $id, $mode, $service, $address} + $api + if $mode == "server" then member_state($row; $api) else {} end]
  | resolve_peer_only | group_by(.id)
  | map(sort_by($rank[.etcd // "none"], .apiPort != "open")[0] + {addresses: map(del(.row, .id, .mode, .service, .voters, .members))})
  | sort_by(.row);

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

def read_certificates:
  fields("certificates") | {ca: .fingerprint, until: ({ca, "etcd-user", "etcd-server"} | known | map_values(todate))};

def read_checks:
  [(keys[] | select(endswith(".claim")) | rtrimstr(".claim")) as $name
    | {$name, claim: .[$name + ".claim"][0], status: exit_status($name), last_line: (.[$name] // [] | last),
       error: first_match($name; "^[0-9:]+ +ERROR: (.*)"), fix: first_match($name; "^[0-9:]+ +Fix: (.*)")}];

# Lists the etcd ports that differ between the inventory and what any member says about itself and its peers.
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
      checks: read_checks, service_state: fields("controlPlane").state, is_misconfigured: (exit_status("service") == 78),
      tools: (fields("tools") | map_values({state: .})), has_all_tool_results: (exit_status("tools") == 0),
      services: (fields("services") | with_entries(select(.key | IN($hosts[].service)))),
      port_conflicts: read_port_conflicts($hosts), hanging_paths: (.hanging // []),
      orchestrator_state: fields(orchestrator_probe),
      closed_nodes: [.closed[]? | select(contains(":"))],
      holds: ([.holds[]? | select(endswith(" held")) | rtrimstr(" held")] | unique),
      alarm: {name: fields("alarm").alarm, commands: [.alarm[]? | select(startswith("command ")) | ltrimstr("command ")]},
      recoveries: [pairs("recoveries") | {folder: .key, state: .value}],
      # The probes of an orchestrator print their part of the evidence themselves.
      extra: (reduce (pairs(keys[]) | select(.key == "evidence").value | objects) as $part ({}; . * $part))
    };

# Applies the rule of phase 1 (quorum-rule.jq) to the facts, and words its verdict.

def servers_in(states): [.hosts[] | select(.etcd | IN(states)).id];
def servers: [.hosts[] | select(.mode == "server").id];

# Translates the facts into the rule's input. A learner may name a leader that is gone, but it cannot have one alone.
def survey:
  (.data.state | IN("stopped", "copy")) as $has_data
  | [.hosts[].voters[]?] as $voters
  | .hosts | sort_by(.etcd != "leader") | map(select(.mode == "server") | {
      id,
      state: (if .etcd == "leader" then "serving"
        elif .etcd == "no-leader" or (.voters != null and (.id | IN($voters[]) | not)) then "running"
        elif .etcd | IN("silent", "closed") | not then "unknown"
        elif .id == $host and $has_data then "startable"
        else "unreachable" end),
      voters: (.voters | if . == null then null else map(sub("^$"; "(unstarted)")) end)
    });

# The voters according to a member with a leader, if there is one.
def voter_lists:
  if all(.hosts[]; .voters == null) and servers_in("leader") != [] then [servers_in("leader")]
  else survey | reported_voter_lists end;
def unknown_voters: survey | list_unknown_voters;

# With wrong ports in the inventory, a healthy cluster would be silent too.
def may_run_on_other_ports:
  (.own.etcd | IN("silent", "closed")) and .own.api != "409"
  and (.service_state == "running" or .is_misconfigured or .data.inUse != false
    or (.service_state == null and .data.state == "absent"));

def verdict_with_leader:
  ([.hosts[] | select(.etcd == "leader").clusterId | values] | unique) as $clusters
  | (voter_lists[0] | length) as $voters
  | if ($clusters | length) > 1 then
      ["split", "Split brain: etcd clusters \($clusters | join(" and ")) each have a leader. Stop the old one now."]
    elif servers_in("leader") == servers then ["kept", "Quorum is intact. There is nothing to recover."]
    elif $voters >= (servers | quorum_size) then
      ["kept", "Quorum is intact. If a recovery is in progress, run bash recover.sh --status. "
        + "Otherwise start the servers that are down: they rejoin automatically."]
    else ["unclear", "There is a leader, but the cluster has only \($voters) of \(servers | length) voting members, so a "
      + "recovery may be in progress. Run bash recover.sh --status."] end;

def verdict_without_leader($quorum):
  if ($is_root or $has_certificates) | not then
    ["unclear", "Quorum state unknown: only root can read the etcd certificates. Run triage.sh as root."]
  elif unknown_voters != [] then
    ["unclear", "Quorum state unknown: this bundle cannot probe \(unknown_voters | join(", ")). Use a current bundle."]
  elif may_run_on_other_ports then
    ["unclear", "Quorum state unknown: the local Control Plane may be running, but does not respond on the ports in "
      + "the inventory. If it has just started, wait a minute. Otherwise check the inventory."]
  elif $quorum.verdict == "lost" then
    ["lost", "Quorum lost: \($quorum.tally). If you can start \($quorum.missing) more with intact data, "
      + "no recovery is needed."
      + if (servers_in("silent", "closed") - [$host] | length) < $quorum.required then ""
        else " The others could still have quorum behind a network partition: make sure that they are off." end]
  elif $quorum.verdict == "electable" then
    ["unclear", "No leader, but \($quorum.tally). Do not recover: start them and check that they can reach each other."]
  else
    ["unclear", "Quorum state unknown. " + if $has_certificates then "Run triage.sh again in 15 s, with --limit 10."
      else "This host has no etcd certificates: run triage.sh on a server that is up." end] end;

def verdict:
  (survey | assess_quorum) as $quorum
  | (if $quorum.verdict == "kept" then verdict_with_leader else verdict_without_leader($quorum) end) as [$state, $words]
  | voter_lists[0] | {$state, $words, servers: length, quorum: quorum_size};

# Describes the facts for an operator, and assembles the evidence.

def finding($level; $about; $what): {$level, $about, $what};
def host_label: "\(.id) (\(if .id == $host then "this host" else .address end))";

def server_finding($verdict):
  {
    leader: ["ok", "has a leader"],
    "no-leader": ["problem", "is running without a leader"],
    closed: ["problem", "is up, but etcd is not listening"],
    silent: ["problem", "is unreachable"],
    mute: ["unknown", "accepts connections, but did not report its health within \($limit) s"],
    none: ["unknown", "could not be probed within \($limit) s"],
    unsettled: ["unknown", "names a leader, but cannot serve reads"],
    unasked: ["unknown", "is listening, but cannot be queried without certificates"],
    broken: ["unknown", "could not be queried: \(.detail // "no usable response on the etcd client port")"]
  }[.etcd] as [$level, $state]
  | finding($level; "hosts"; "\(host_label) \($state)" + if .revision then ", at revision \(.revision)" else "" end)
    + if .etcd == "closed" and .api != "409" and .id != $host and $verdict.state == "lost" then
        {remedy: "if its data is intact, start it before you decide to recover"} else {} end;

def clock_finding:
  select(.clockGap != null and .clockGap > 30)
  | finding("problem"; "clocks"; "the clocks of \($host) and \(.id) differ by \(.clockGap) s")
    + {expected: "at most 30 s", found: "\(.clockGap) s", remedy: "synchronize them, for example with chronyc makestep"};

def membership_finding:
  select(unknown_voters != [])
  | finding("problem"; "hosts"; "voting members missing from the inventory: \(unknown_voters | join(", "))")
    + {expected: servers | join(", "), found: voter_lists[0] | join(", "), remedy: "update the inventory and recompile"};

def port_finding:
  (.actual | join(", ")) as $actual
  | finding("problem"; "hosts"; "the etcd \(.kind) port of \(.id) is \($actual), but \(.planned) in the inventory")
    + {expected: .planned, found: $actual, remedy: "correct the inventory and recompile"};

def hold_finding:
  finding("problem"; "holds"; "a recovery keeps database node \(.) read-only: none of its instances is promoted")
  + {remedy: "start the hosts of its instances, then run on the recovery host: bash recover.sh"};

def closed_node_finding:
  finding("problem"; "closed"; "database node \(.) is closed to clients until its copy is verified")
  + {remedy: "unless it is still running, run on this host: bash recover.sh"};

def alarm_finding:
  if .name == "NOSPACE" then
    finding("problem"; "alarms"; "etcd is out of space, and rejects writes")
    + {remedy: "do not recover. Paste this as root, to discard old revisions and clear the alarm:", commands}
  elif .name != null then
    finding("problem"; "alarms"; "etcd has raised the \(.name) alarm, and rejects writes")
    + {remedy: "the logs name the damaged member: stop its Control Plane, then on another server run bash recover.sh --reattach HOST"}
  else empty end;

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
    elif .state == "stopped" then finding("note"; "data"; "the local member is stopped, \($last_write)")
      + {remedy: "to read its revision, run triage.sh --deep"}
    elif .state == "absent" then finding("problem"; "data"; "this host has no etcd data")
    elif .state == "unread" then finding("unknown"; "data"; "could not read the local etcd revision")
      + {remedy: "run triage.sh --limit 10 as root"}
    else empty end;

def tool_findings:
  (.tools | to_entries[] | select(.value.state != "ok")
    | (.key | startswith("etcd")) as $is_etcd | (.key + if $is_etcd then " 3.6" else "" end) as $expected
    | finding("problem"; "tools"; "\($expected) is not installed") + {$expected, found: .value.state}
      + if $is_etcd then {remedy: "get it from https://github.com/etcd-io/etcd/releases"} else {} end),
  (select(.has_all_tool_results | not) | finding("unknown"; "tools"; "could not check the tools within \($local_limit) s"));

def recovery_finding:
  select(.state | IN("returned", "closed", "undone") | not)
  | finding("note"; "recoveries"; "recovery \(.folder) is unfinished on this host") + {remedy: "bash recover.sh --status"};

# Only status 78 disproves a claim. Any other failure leaves it open.
def check_finding:
  (.name | split(".")[0]) as $about
  | if .status == 0 then finding("ok"; $about; .claim)
    elif .status == 78 then finding("problem"; $about; .error) + {remedy: .fix}
    elif .status == null then finding("unknown"; $about; "timed out verifying that \(.claim)") + {remedy: "add --limit 60"}
    else finding("unknown"; $about; "could not verify that \(.claim): \(.error // .last_line // "status \(.status)")")
      + {remedy: .fix} end;

# Backups are verified in turn, so all but the first that timed out were never reached.
def reportable_checks:
  . - (map(select(.status == null and (.name | startswith("snapshot.")))) | sort_by(.name | length, .) | .[1:]);

read_probes | read_facts | . as $facts | verdict as $verdict
| {
    format: "evidence/1", time: (now | todate), $cluster, $inventory, $host,
    machine: {name: $hostname, $bash, root: $is_root}, $verdict,
    hosts: (.hosts | map({(.id): del(.row, .id, .service, .address, .peerPort, .voters, .members)}) | add),
    data, certificates, tools, services, snapshots, recoveries, holds,
    unanswered: [.checks[] | select(.status == null).name],
    findings: [
      (.holds[] | hold_finding), (.closed_nodes[] | closed_node_finding), (.alarm | alarm_finding),
      (.hosts[] | select(.mode == "server") | server_finding($verdict), clock_finding), membership_finding,
      (.port_conflicts[] | port_finding), service_finding, (.hanging_paths[] | hanging_path_finding),
      (.data | data_finding), tool_findings, (.recoveries[] | recovery_finding),
      (.checks | reportable_checks[] | check_finding | with_orchestrator_advice($facts; $verdict))
      | .what |= gsub("[[:cntrl:]]"; " ")
    ]
  } + .extra
| del(.. | nulls)
JQ

read -rd '' REPORT_JQ <<'JQ' || true
# Formats evidence for the terminal: the verdict, the findings from worst to best, and the next command.

def next_command:
  .host as $host
  | if .data.state == "client" or any(.hosts | del(.[$host])[]; .etcd | IN(null, "silent") | not) then
      "Next: on every server that is up, run: bash triage.sh --json >~/evidence-HOST.json",
      "Then copy the files to one host and run: bash triage.sh --compare ~/evidence-*.json"
    elif .data.state == "absent" then
      "Next: recover on a server that still has its data. If there is none: bash recover.sh --from "
        + ([.snapshots[] | select(.ca != null)] | max_by(.revision)
          | if . == null then "FILE" else (.path | @sh) + if .kind == "encrypted" then " --identity KEYFILE" else "" end end)
    else "Next: no other server is reachable, so recover on this one: bash recover.sh" end;

.verdict.words,
(({problem: "ERROR  ", unknown: "UNKNOWN", note: "NOTE   ", ok: "OK     "} | to_entries[]) as $level
  | .findings[] | select(.level == $level.key)
  | "\($level.value)  \(.what)", "         Fix: \(.remedy | values)", "           \(.commands[]?)"),
(select(.verdict.state == "lost") | next_command)
JQ

read -rd '' COMPARE_JQ <<'JQ' || true
# Ranks the server hosts and their backups by etcd revision, and recommends a recovery host.
# Input: [{file, evidence}], or {file, problem} for a file that could not be parsed.
# Arguments: $now (epoch seconds), $without (hosts to exclude), $preferred (the host that wins a tie).
# Any problem makes the recommended host null, because a wrong choice loses committed writes.

def comma_list: join(", ");
def plural($noun): "\(.) \($noun)\(if . == 1 then "" else "s" end)";
def duration:
  if . < 100 then plural("second")
  elif . < 6000 then . / 60 | round | plural("minute")
  elif . < 200000 then . / 3600 | round | plural("hour")
  else . / 86400 | round | plural("day") end;
def epoch: fromdateiso8601? // null;
def format_time: if . == null then "unknown" else sub("T"; " ") | sub("Z$"; " UTC") end;
def position: "revision \(.revision)" + if .raftIndex then ", raft index \(.raftIndex)" else "" end;
def origin: {running: "reported by its etcd", copy: "read from a copy"}[.state] // "seen from \(.observer)";

def is_evidence:
  type == "object" and .format == "evidence/1" and all(.host, .cluster, .time; type == "string")
  and (.time | epoch) != null and (.hosts | type) == "object";

def validate_file:
  if .problem != null or (.evidence | is_evidence) then .
  else {file, problem: "not the output of triage.sh --json (format evidence/1)"} end;

# An observation is what one report says about one server host: its own, or a peer.
def stamp: {observer: .host, time, at: (.time | epoch)};
def own_observation: {state: "unread"} + (.data // {}) + {host, etcd: .hosts[.host].etcd} + stamp;
def peer_observations:
  . as $report | .hosts | to_entries[] | select(.value.mode == "server" and .key != $report.host)
  | .value + {state: "seen", host: .key} + ($report | stamp);
def latest: sort_by(.at, .etcd == "leader") | last;

# Lists the server hosts in inventory order.
def server_ids:
  reduce (.[].hosts | to_entries[] | select(.value.mode == "server") | .key) as $id ([]; . + ([$id] - .));

# Picks the observation that counts for a host: its own latest, or else that of a peer.
# A revision that --deep read stays valid until the data is written again.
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

# Sorts the hosts with a known revision, best first. The raft index only breaks ties, and only if all tied hosts report one.
def rank_hosts:
  map(select(.revision != null)) | group_by(-.revision)
  | map(all(.raftIndex != null) as $comparable | to_entries
      | sort_by(if $comparable then -.value.raftIndex else 0 end, .value.host != $preferred, .key)[].value);

def is_verified: .revision != null and .ca != null and (.kind == "raw" or .checksum == "good");
def is_damaged: .checksum == "bad" or .kind == "broken";

# Describes what is lost by restoring this source instead of the best one.
def loss($best):
  ($best.revision - .revision) as $gap
  | (if .lastWrite and $best.lastWrite then ($best.lastWrite | epoch) - (.lastWrite | epoch) else null end) as $seconds
  | if $gap > 0 then "\($gap | plural("revision")) behind \($best.host), "
      + if $seconds == null then "time span unknown"
        elif $seconds <= 0 then "time span unknown (its files were modified later)"
        else "about \($seconds | duration) of writes" end
    elif .raftIndex and $best.raftIndex and .raftIndex < $best.raftIndex then
      "same revision, raft index \($best.raftIndex - .raftIndex) lower"
    else "no loss" end;

# Revisions are comparable only within one cluster.
def identity_problems($reports; $hosts):
  ([$reports[].cluster] | unique | select(length > 1)
    | "the files come from different clusters (\(comma_list)). Compare the files of one cluster"),
  ([$reports[].certificates.ca // empty] | unique | select(length > 1)
    | "the hosts have different CAs (\(map(.[0:12]) | comma_list)), so they belong to different clusters"),
  ([$hosts[] | select(.revision != null and .clusterId != null)] | select(map(.clusterId) | unique | length > 1)
    | "the hosts belong to different etcd clusters (\(map("\(.host): \(.clusterId)") | comma_list)), so their "
      + "revisions cannot be compared. One of them may already have been restored");

def leader_problem:
  select(.etcd == "leader")
  | "\(.host) has a leader: either quorum is intact or a recovery has started. Run bash recover.sh --status, "
    + "or run triage.sh again";

# Reports evidence that is out of date, or that another observation contradicts.
def stale_problems($newest):
  . as $host | (.observations | latest) as $latest
  | (select(.state != "seen" and .at != null and .at < $newest - 12 * 3600)
      | "the evidence from \(.host) is \($newest - .at | duration) older than the newest. Collect it again"),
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

# A host that is up with an unknown revision may be ahead of the best known one.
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

def host_notes($hosts; $ranking):
  ([$hosts[] | select(.revision == null and (.reachable | not) and (.state | IN("seen", "unknown"))).host]
    | select(length > 0)
    | "unreachable and not compared: \(comma_list). If you can still log in to one, run triage.sh there first"),
  ($hosts[] | select(.state == "absent") | "\(.host) has no etcd data"),
  ([$ranking[] | select(.clusterId == null).host] | select(length > 0)
    | "the etcd cluster ID of \(comma_list) is unknown and was not compared. Run triage.sh --limit 10"),
  ([$ranking[] | select(.revision == $ranking[0].revision and .raftIndex == $ranking[0].raftIndex).host]
    | select(length > 1) | "\(comma_list) are tied. Any of them can be the recovery host"),
  ($without | select(length > 0) | "excluded from the comparison: \(comma_list)");

def collection_notes($reports):
  ([$reports[].time | epoch] | select(length > 0)
    | (max - min | select(. > 1800)
        | "the files were collected \(duration) apart. A host that kept running may have advanced since"),
      ($now - max | select(. > 3600)
        | "the newest evidence is \(duration) old. Collect it again if any host has run since")),
  ([$reports[].inventory] | unique | select(length > 1) | "the files come from bundles of different inventories");

# An unverified backup is never recommended, but the operator must know if it could be the best source.
def unverified_backup_note($best):
  select((is_verified or is_damaged | not) and (.revision == null or $best.revision == null or .revision > $best.revision))
  | "backup \(.path) on \(.host) (revision \(.revision // "unknown")) is not verified and was not compared. Run triage.sh "
    + if .kind == "encrypted" then "--identity KEYFILE there" else "--limit 60 there" end;

# Repeats the problems of the recovery host, except those that any quorum loss causes.
def local_notes($reports; $host):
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
# With nothing to compare it with, the only host that has data needs no revision.
| ([$hosts[] | select((.state | IN("stopped", "unread")) or (.state != "absent" and .reachable))]
    | if length == 1 and $ranking == [] and $verified == [] and .[0].state != "seen" then .[0] else null end) as $sole_host
| ($best_backup // $ranking[0] // $sole_host) as $best
| [
    ($files[] | select(.problem != null) | "\(.file): \(.problem). Collect it again, or omit the file"),
    (select($reports == []) | "there is no evidence to compare. Run bash triage.sh --json on each host"),
    identity_problems($reports; $hosts),
    # Restoring next to a leader causes split brain, even if that host is excluded.
    ([$reports[] | own_observation, peer_observations] | group_by(.host)[] | latest | leader_problem),
    ($hosts[] | stale_problems($newest)),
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
| .notes = [host_notes($hosts; $ranking), collection_notes($reports), ($backups[] | unverified_backup_note($best)),
    local_notes($reports; $best.host)]
| .ranking = [$ranking[] | {host, revision, raftIndex, clusterId, lastWrite, time, source: origin, loss: loss($best)}]
| .snapshots = [$verified[] | {host, path, revision, written, loss: loss($best)}]
| .lines = [format_lines($reports)]
JQ

# ---- functions

# ==== 1. Base =========================================================================================================
# Messages, options, waits, tools and files. Nothing here knows about a cluster.
# An error says what failed and what to do next. Every wait has a limit. Data is renamed, never deleted.
#
# Sets: BUNDLED_TOOLS_DIR, LAST_STATE, OPTIONS, PATH, PLAN_VERIFIED_TOOLS

# == data-directory.sh

# Succeeds if one of the paths exists. They may come from patterns that have matched nothing.
has_any_file() {
  local path
  for path in "$@"; do
    if [[ -e "${path}" ]]; then return 0; fi
  done
  return 1
}

# == lists.sh

# Succeeds if the first argument equals one of the others.
is_one_of() {
  local wanted="$1"
  local candidate
  for candidate in "${@:2}"; do
    if [[ "${candidate}" == "${wanted}" ]]; then return 0; fi
  done
  return 1
}

# Succeeds if a list, separated by commas or white space, has exactly this item.
is_listed() {
  local wanted="$1" list="$2"
  local -a items
  read -ra items <<<"${list//[,$'\n']/ }"
  is_one_of "${wanted}" "${items[@]}"
}

# == network.sh

# Prints the IP addresses of a host name or address.
get_ip_addresses() {
  local address="$1"
  if [[ "${address}" =~ ^[0-9.]+$|: ]]; then
    printf '%s\n' "${address}"
  else
    with_timeout 10 getent ahosts "${address}" | awk '!seen[$1]++ { print $1 }'
  fi
}

# Succeeds if a URL or HOST:PORT accepts a TCP connection. A failure never proves that a host is off.
is_listening() {
  local endpoint="${1#*://}" seconds="${2:-3}"
  endpoint="${endpoint//[][]/}" # bash connects to ::1, not to [::1]
  # shellcheck disable=SC2016  # expanded by the inner bash
  timeout "${seconds}" bash -c '</dev/tcp/"$0"/"$1"' "${endpoint%:*}" "${endpoint##*:}" 2>/dev/null
}

# Prints the endpoints that accept a connection within that many seconds. They are tried in parallel.
get_listening() (
  local seconds="$1"
  local endpoint
  for endpoint in "${@:2}"; do
    if is_listening "${endpoint}" "${seconds}"; then printf '%s\n' "${endpoint}"; fi &
  done
  wait
)

# Calls curl without a proxy or configuration file. The outer limit covers a name lookup that hangs.
http_request() {
  local seconds="$1"
  with_timeout "$((seconds + 3))" \
    curl -q -s --globoff --noproxy '*' --connect-timeout 3 --max-time "${seconds}" "${@:2}"
}

# == options.sh

# Fills OPTIONS from the command line. OPTION_SYNTAX has each flag with the placeholder of its value.
parse_options() {
  local flag
  while (($# > 0)); do
    flag="$1"
    if [[ "${flag}" == '--help' ]]; then
      sed -n '2,/^$/s/^# \{0,1\}//p' -- "${SELF}"
      exit 0
    elif ! is_one_of "${flag}" "${!OPTION_SYNTAX[@]}"; then
      die 64 "unknown option ${flag}" "see bash ${SELF##*/} --help"
    elif [[ -z "${OPTION_SYNTAX["${flag}"]}" ]]; then
      OPTIONS["${flag}"]='yes'
      shift
    else
      set_option "${flag}" "${2:-}"
      shift 2
    fi
  done
}

set_option() {
  local flag="$1" value="$2"
  local placeholder="${OPTION_SYNTAX["${flag}"]}" pattern='.'
  if [[ -z "${value}" || "${value}" == --* ]]; then die 64 "${flag} needs a value" "use ${flag} ${placeholder}"; fi
  case "${placeholder}" in
    *FILE) # the script changes its working directory
      if [[ "${value}" != /* && "${value}" != '-' ]]; then value="${PWD}/${value}"; fi
      ;;
    *,*) # a list, which may also be given by repeating the flag
      pattern='^[A-Za-z0-9._,-]+$'
      if [[ "${placeholder}" == *=* ]]; then pattern='^([A-Za-z0-9._-]+=[A-Za-z0-9.:-]+(,|$))+$'; fi
      value="${OPTIONS["${flag}"]:+${OPTIONS["${flag}"]},}${value}"
      ;;
    ADDRESS) pattern='^[A-Za-z0-9.:-]+$' ;;
    REPAIR) pattern='^[0-9]{8}-[0-9]{6}$' ;;
    N) pattern='^[1-9][0-9]*$' ;;
    *) ;;
  esac
  if [[ ! "${value}" =~ ${pattern} ]]; then
    die 64 "invalid value for ${flag}: ${value}" "use ${flag} ${placeholder}"
  fi
  OPTIONS["${flag}"]="${value}"
}

# == output.sh

# Messages go to descriptor 3, so that command substitutions never capture them. A closed terminal is not an error.
print_line() {
  local text="$1"
  printf '%(%T)T  %s\n' -1 "${text}" >&3 || true
} 2>/dev/null

log() {
  local text="$1"
  printf '%(%F %T%z)T  %s  %s\n' -1 "${SELF##*/}" "${text}" >>"${LOG_FILE:-/dev/null}" || true
} 2>/dev/null

info() {
  local text="$1"
  local shown="${text}"
  if [[ -n "${SUDO_USER:-}" ]]; then shown=$(add_sudo <<<"${text}") || shown="${text}"; fi
  print_line "${shown}"
  log "${text}"
}

debug() {
  local text="$1"
  if [[ -n "${OPTIONS[--verbose]:-}" ]]; then print_line "${text}"; fi
  log "${text}"
}

# Under recover.sh, a warning is shown once, however many dry runs and scripts come across it.
warn() {
  local text="$1"
  if is_guided && grep -qsxF -- "WARNING: ${text}" /dev/fd/8; then
    debug "WARNING: ${text}"
  else
    info "WARNING: ${text}"
    add_to_summary "WARNING: ${text}"
  fi
}

# Succeeds under recover.sh, which closes the whole run with one summary. It collects that on descriptor 8.
is_guided() { [[ -n "${PLAN_GUIDED:-}" ]]; }

add_to_summary() {
  local text="$1"
  if is_guided; then printf '%s\n' "${text}" >&8 || true; fi
} 2>/dev/null

# Reports an error with its fix, and exits. Status 1 travels as 70 until the script exits, so that a parent shell can
# tell a reported error from a command that failed silently.
die() {
  local status="$1" problem="$2" fix="$3"
  info "ERROR: ${problem//$'\n'/ }"
  info "Fix: ${fix}"
  exit "$((status == 1 ? 70 : status))"
}

# == sudo.sh

# Copies standard input. For an operator who came through sudo, it puts sudo before each command that needs root, so
# that advice can be pasted. Errors and progress reports only name commands.
add_sudo() {
  local commands='bash [^ 0-9-]|journalctl |fuser |ss -|ssh [^ ]+ true|ip (address|route) add '
  commands+="|$(get_service_commands)"
  commands+='|chmod [0-7]|install -D |rm -r?f |tee -'
  if [[ -z "${SUDO_USER:-}" ]]; then
    cat
  else
    sed -E "/^(ERROR|Retrying|Waiting)/! s/(^|[ (\"])(sudo )?(${commands})/\\1sudo \\3/g"
  fi
}

# == swarm/sudo.sh

# Prints a pattern for the commands that manage services, which need root.
get_service_commands() {
  printf '%s\n' 'systemctl |docker (config|info|kill|load|login|network|node|pull|save|secret|service|stack|swarm)\b'
}

# == time.sh

# Prints the seconds since boot. Unlike the wall clock, they never jump.
get_uptime() {
  local seconds
  read -r seconds _ </proc/uptime
  printf '%s\n' "${seconds%.*}"
}

# Runs a program with a time limit. It runs in the background because bash handles Ctrl-C at once only during `wait`.
with_timeout() {
  local seconds="$1"
  local status=0
  timeout -k 3 "${seconds}" "${@:2}" <&0 &
  # timeout has its own process group, and the jobs of a subshell are not cleaned up on exit.
  if ((BASHPID != $$)); then trap 'kill "$!" 2>/dev/null || true; exit 130' INT TERM; fi
  wait "$!" || status=$?
  if ((status >= 64 && status <= 78)); then status=1; fi # these are reserved for errors that `die` has reported
  return "${status}"
}

# Repeats a probe until it prints an expected state (a regular expression), or returns 1 after that many seconds.
# Leaves the last state in LAST_STATE.
poll_until() {
  local limit="$1" subject="$2" expected="$3"
  local started elapsed next_report=5
  local -A in_words=([false]='not yet' [no]='not yet' [null]='no answer')
  started=$(get_uptime)
  until LAST_STATE=$("${@:4}") && [[ "${LAST_STATE}" =~ ^(${expected})$ ]]; do
    LAST_STATE="${LAST_STATE:-unknown}"
    elapsed=$(($(get_uptime) - started))
    if ((elapsed >= limit)); then return 1; fi
    if ((elapsed >= next_report)); then
      info "Waiting for ${subject} (${elapsed} of ${limit} s): ${in_words["${LAST_STATE}"]:-${LAST_STATE}}"
      next_report=$((elapsed + 20))
    fi
    if ((elapsed < 3)); then sleep 0.2; elif ((elapsed < 30)); then sleep 1; else sleep 3; fi
  done
}

# Like poll_until, but exits when the time is up.
wait_for() {
  local limit="$1" subject="$2"
  if ! poll_until "$@"; then die_waiting "${limit}" "${subject}"; fi
}

die_waiting() {
  local limit="$1" subject="$2"
  die 75 "timed out after ${limit} s waiting for ${subject}: ${LAST_STATE}" 'run this script again to keep waiting'
}

# == tools.sh

# Puts the bundle's tools first in PATH if they are exactly the reviewed ones, and sets BUNDLED_TOOLS_DIR.
use_bundled_tools() {
  local architecture expected folder
  if ((${#BUNDLED_TOOLS[@]} == 0)); then return; fi
  architecture=$(uname -m)
  architecture="${architecture/#x86_64/amd64}"
  architecture="${architecture/#aarch64/arm64}"
  expected=$(printf '%s\n' "${BUNDLED_TOOLS[@]}" | grep "  ${architecture}/") || expected=''

  for folder in "${SELF%/*}"{,/..,/../..}; do
    if [[ -z "${expected}" || ! -f "${folder}/SHA256SUMS" || ! -d "${folder}/tools/${architecture}" ]]; then
      continue
    fi
    BUNDLED_TOOLS_DIR=$(realpath -- "${folder}/tools/${architecture}")
    require_reviewed_tools "${folder}/tools" "${architecture}" "${expected}"
    require_executable_tools "${BUNDLED_TOOLS_DIR}"
    PATH="${BUNDLED_TOOLS_DIR}:${PATH}"
    debug "Using the bundled tools in ${BUNDLED_TOOLS_DIR}"
    return
  done
  info "This copy of the bundle has no tools/${architecture}: using this host's tools"
}

# Hashing takes about a second, and databases are down during phases 2 to 4. So the scripts that recover.sh runs inherit
# its result, which holds for as long as every file keeps its inode and change time.
require_reviewed_tools() {
  local folder="$1" architecture="$2" expected="$3"
  local files found
  if files=$(stat -L -c '%n %d %i %s %z' -- "${BUNDLED_TOOLS_DIR}"/* 2>&1) \
    && [[ "${PLAN_VERIFIED_TOOLS:-}" == "${expected} ${files}" ]]; then
    return
  fi
  debug 'Verifying the bundled tools'
  if ! found=$(cd -- "${folder}" && sha256sum -- "${architecture}"/* 2>&1) || [[ "${found}" != "${expected}" ]]; then
    die 69 "the files in ${BUNDLED_TOOLS_DIR} are not the reviewed tools" \
      "copy the reviewed bundle again, or remove its tools/ to use this host's tools"
  fi
  export PLAN_VERIFIED_TOOLS="${expected} ${files}"
}

require_executable_tools() {
  local directory="$1"
  local unusable
  unusable=$(find "${directory}" ! -executable)
  if [[ -n "${unusable}" || "${directory}" == *:* ]]; then
    die 69 "cannot execute ${unusable:-the tools in ${directory}}" \
      'copy the bundle to a file system without noexec, such as /root, and run: chmod 755 tools/*/*'
  fi
}

require_commands() {
  local name
  for name in "$@"; do
    if ! type -P "${name}" >/dev/null; then die 69 "${name} is not installed" "install it in one of ${PATH}"; fi
  done
}

# Requires version 3.6 of the named etcd tools: the Control Plane cannot read data that etcd 3.7 has opened.
require_etcd_tools() {
  local name argument version
  local fix='install etcd 3.6 from https://github.com/etcd-io/etcd/releases in /usr/local/bin'
  for name in "$@"; do
    if ! type -P "${name}" >/dev/null; then die 69 "${name} is not installed" "${fix}"; fi
    if [[ "${name}" == 'etcd' ]]; then argument='--version'; else argument='version'; fi
    version=$(command "${name}" "${argument}" 2>&1) || true
    if [[ "${version,,}" != "${name} version: 3.6."* ]]; then
      die 69 "${name} 3.6 is required, found: ${version%%$'\n'*}" "${fix}"
    fi
  done
}

# Requires at least version MAJOR.MINOR of a tool, given the arguments that print it. One that prints none passes.
require_version() {
  local minimum="$1" name="$2"
  local version
  version=$(get_tool_version "${@:2}")
  if [[ -n "${version}" ]] && ! printf '%s\n' "${minimum}" "${version}" | sort -V -C; then
    die 69 "${name} ${minimum} or later is required, found: ${version}" "install it in one of ${PATH}"
  fi
}

get_tool_version() {
  local text
  text=$("$@" 2>/dev/null) || text=''
  if [[ "${text}" =~ [0-9]+(\.[0-9]+)+ ]]; then echo "${BASH_REMATCH[0]}"; fi
}

require_gnu_tar() {
  local version
  require_commands tar
  version=$(tar --version 2>&1) || true
  if [[ "${version}" != *'GNU tar'* ]]; then
    die 69 "GNU tar is required, found: ${version%%$'\n'*}" "install it in one of ${PATH}"
  fi
  require_version 1.29 tar --version
}

# ==== 2. Addresses ====================================================================================================
# A host may come back at another address than the inventory gives it. The variables that hold addresses are rewritten
# when a script starts, so every later subject sees the current one, and so does the dry run's list of changes.

# == former-addresses.sh
# Finds what still uses the address that a host had before it moved.

# Succeeds if a certificate is valid for a host name or an IP address.
covers_address() {
  local certificate="$1" address="$2"
  local verdict check='-checkhost'
  if [[ "${address}" =~ ^[0-9.]+$|: ]]; then check='-checkip'; fi
  # Before OpenSSL 3.2, the exit status does not show a mismatch.
  verdict=$(openssl x509 -noout "${check}" "${address}" -in "${certificate}" 2>&1) || true
  [[ "${verdict}" == *'does match'* ]]
}

# == translation.sh
# Behind one-to-one NAT, a host's address is on none of its interfaces. That looks exactly like a wrong or a moved
# machine, so the operator lists such addresses in /etc/plan-nat-addresses.

list_translated_addresses() {
  local address
  if [[ ! -r /etc/plan-nat-addresses ]]; then return 0; fi
  while read -r address _ || [[ -n "${address}" ]]; do
    if [[ "${address}" == [[:alnum:]]* ]]; then get_ip_addresses "${address}" || true; fi
  done </etc/plan-nat-addresses
}

describe_declaring_translation() {
  local address="$1"
  echo "If a router translates ${address} to this machine (NAT): echo ${address} | tee -a /etc/plan-nat-addresses"
}

# ==== 3. Cluster ======================================================================================================
# Clients for etcd and the Control Plane's API, and a temporary etcd for work on data that no cluster serves.
# Credentials reach a client through its environment or a file, never as an argument.

# == api.sh

# Calls the Control Plane API: the limit in seconds, then curl's arguments.
api_request() {
  local seconds="$1"
  http_request "${seconds}" "${API_TLS[@]}" "${@:2}"
}

# == etcd-client.sh

etcdctl_within() {
  local seconds="$1"
  # shellcheck disable=SC2034  # read by report_failure
  local etcd_request="${*:2}"
  with_timeout "$((seconds + 5))" etcdctl --dial-timeout "${seconds}s" --command-timeout "${seconds}s" "${@:2}"
}

# == members.sh

# Without quorum nobody can log in to etcd, but its HTTP endpoints need only a client certificate.
etcd_http_request() {
  local seconds="$1"
  http_request "${seconds}" --cacert "${ETCDCTL_CACERT}" --cert "${ETCDCTL_CERT}" --key "${ETCDCTL_KEY}" "${@:2}"
}

# ==== 4. Service ======================================================================================================
# This machine's identity and credentials, and how its Control Plane is stopped and started. Each orchestrator has its
# own version of these functions, and a script has only one, so later subjects need not tell them apart.
#
# Sets: ETCDCTL_CACERT, ETCDCTL_CERT, ETCDCTL_KEY, ETCDCTL_USER, HOST

# == credentials.sh

# The password goes into the environment, because any user can read a command line.
load_credentials() {
  local directory="$1"
  export ETCDCTL_CACERT="${directory}/certificates/ca.crt"
  export ETCDCTL_CERT="${directory}/certificates/etcd-user.crt"
  export ETCDCTL_KEY="${directory}/certificates/etcd-user.key"
  ETCDCTL_USER=$(jq -r 'select(.etcd_username and .etcd_password) | "\(.etcd_username):\(.etcd_password)"' \
    "${directory}/generated.config.json" 2>/dev/null) || return
  export ETCDCTL_USER
  [[ -n "${ETCDCTL_USER}" ]]
}

# Requires certificates that the CA signed, that are valid now and match their keys.
require_valid_certificates() {
  local directory="$1"
  local name verdict certified_key public_key
  local restore="restore a backup archive of ${HOST}: bash recover.sh --from FILE"
  for name in etcd-user etcd-server; do
    if ! verdict=$(openssl verify -CAfile "${directory}/ca.crt" "${directory}/${name}.crt" 2>&1); then
      die 78 "${name}.crt is not valid: ${verdict}" "correct the clock (date), or ${restore}"
    fi
    certified_key=$(openssl x509 -noout -pubkey -in "${directory}/${name}.crt")
    public_key=$(openssl pkey -pubout -in "${directory}/${name}.key" 2>/dev/null) || public_key='unreadable'
    if [[ "${public_key}" != "${certified_key}" ]]; then
      die 78 "${name}.key does not match ${name}.crt" "${restore}"
    fi
  done
}

require_certified_address() {
  local directory="$1"
  local restore="restore a backup archive of ${HOST}: bash recover.sh --from FILE"
  if ! covers_address "${directory}/etcd-server.crt" "${ADDRESS}"; then
    die 78 "etcd-server.crt does not cover ${ADDRESS}" \
      "put ${HOST}'s peer address first in the inventory, or ${restore}. If ${HOST} has moved, add --address ${ADDRESS}"
  fi
}

# Prints the SHA-256 of a CA certificate. It identifies the cluster: the join token, stored in etcd, contains it.
get_ca_fingerprint() {
  local certificate="$1"
  openssl x509 -in "${certificate}" -outform der | sha256sum | cut -d ' ' -f 1
}

# == machine.sh

# Sets HOST to the host that this machine is, by machine ID or else by address. --host chooses among several.
find_host() {
  local matches translation
  matches=$(get_hosts_by_machine_id)
  if [[ -z "${matches}" ]]; then matches=$(get_hosts_by_address | sort -u | paste -sd ' '); fi
  HOST="${OPTIONS[--host]:-${matches}}"
  if [[ -z "${matches}" ]]; then
    translation=$(describe_declaring_translation ADDRESS)
    die 78 'this machine has the address of no host in this bundle' \
      "run this on one of: ${HOSTS[*]}. If this is one of them at a new address, add --host HOST --address ADDRESS. ${translation}"
  elif [[ "${HOST}" == *' '* ]]; then
    die 64 "several hosts run on this machine: ${matches}" 'choose one with --host HOST'
  elif ! is_listed "${HOST}" "${matches}"; then
    die 78 "this machine is ${matches}, not ${HOST}" "run this on ${HOST}"
  fi
}

get_hosts_by_machine_id() {
  local host actual
  local -a found=()
  actual=$(cat /etc/machine-id 2>/dev/null) || return 0
  for host in "${HOSTS[@]}"; do
    if [[ "${MACHINE_ID_OF["${host}"]:-none}" == "${actual}" ]]; then found+=("${host}"); fi
  done
  echo "${found[*]}"
}

# Names are resolved in parallel, because the name server may be down too.
get_hosts_by_address() (
  local own host address
  # Debian resolves a machine's own name to 127.0.1.1.
  own=$(
    list_translated_addresses
    ip -o address | awk '{ sub("/.*", "", $4); print $4 } END { print "127.0.1.1" }'
  )
  for host in "${HOSTS[@]}"; do
    for address in ${ADDRESSES_OF["${host}"]}; do
      if get_ip_addresses "${address}" | grep -xF "${own}" >/dev/null; then echo "${host}"; fi &
    done
  done
  wait
)

# == swarm/docker.sh

# Runs a Docker command. For a minute after it loses managers, a Swarm answers late or with errors, so this retries
# unless the command has taken effect.
# Docker's exit status does not tell a permanent error from a temporary one; only its message does.
docker_retry() {
  local error_file="${SCRATCH}/docker-error.${BASHPID}"
  local output error deadline now spec_before LAST_STATE reported=''
  spec_before=$(get_spec_before_update "$@")
  deadline=$(($(get_uptime) + DEADLINE_SWARM))
  until output=$(docker_once "$@" 2>"${error_file}"); do
    error=$(tail -n 1 -- "${error_file}")
    now=$(get_uptime)
    if ((now >= deadline)) || grep -qiE 'no such|not found|unknown flag|InvalidArgument' -- "${error_file}"; then
      die 75 "docker $* failed: ${error:-no answer}" \
        'check docker info, then run this script again; if Docker hangs: systemctl restart docker'
    fi
    if [[ -z "${reported}" ]]; then
      info "Retrying docker ${*:1:2} for up to ${DEADLINE_SWARM} s: ${error:-no answer}"
    fi
    reported='yes'
    sleep 3
    wait_for "${DEADLINE_SWARM}" "the result of docker ${*:1:2}" \
      'done|repeatable' probe_docker_result "${spec_before}" "$@"
    if [[ "${LAST_STATE}" == 'done' ]]; then return; fi
  done
  if [[ -n "${output}" ]]; then printf '%s\n' "${output}"; fi
}

# For probes. Docker itself takes 20 s to give up on finding a leader.
docker_once() { with_timeout 30 'docker' "$@"; }

get_docker_info() {
  local filter="$1"
  jq -r "${filter} // empty" <<<"${DOCKER_INFO}"
}

get_containers() { docker_retry ps --quiet --filter "label=com.docker.swarm.service.name=${SERVICE}"; }

# Prints the newest container of this host's service as JSON, or nothing if there is none.
get_latest_container() {
  local id container
  for _ in 1 2 3 4 5; do # Swarm may replace it between the two commands
    id=$(docker_retry ps --all --latest --quiet --filter "label=com.docker.swarm.service.name=${SERVICE}")
    if [[ -z "${id}" ]]; then return; fi
    if container=$(docker_once inspect "${id}" 2>&1); then
      jq -c '.[0]' <<<"${container}"
      return
    fi
  done
  die 75 "could not inspect container ${id}: ${container}" 'run this script again in a minute'
}

# == swarm/installation.sh
# How the Control Plane is installed on this host: its version and the files that it reads.

# Reads paths inside a container, and prints where its mounts put them on this host.
map_container_paths() {
  local mounts="$1"
  jq -Rr --argjson mounts "${mounts}" '. as $path
    | $mounts | map(select(.Destination as $target | "\($path)/" | startswith("\($target)/")))
    | max_by(.Destination | length) | values | .Source + $path[(.Destination | length):]'
}

# == swarm/repetition.sh
# A Docker command that has timed out may still have taken effect. Most can simply be repeated, but a second --force
# restarts a service again, a second --constraint-add adds a duplicate, and the others here fail the second time.

# Prints the spec of a service if this command is an update of it that must not be repeated.
get_spec_before_update() {
  if [[ "$*" == 'service update '* ]] && { is_one_of --force "$@" || is_one_of --constraint-add "$@"; }; then
    docker_retry service inspect "${*: -1}" | jq -c '.[0].Spec'
  fi
}

# Prints done if a failed Docker command has taken effect, repeatable if it may be run again, or unknown.
probe_docker_result() {
  local spec_before="$1" command="${*:2}" target="${*: -1}"
  local is_done='false' name
  if [[ -n "${spec_before}" ]]; then
    is_done=$(docker_once service inspect "${target}" | jq --argjson old "${spec_before}" '.[0].Spec | objects != $old')
  elif [[ "${command}" == 'swarm leave '* ]]; then
    is_done=$(docker_once info --format '{{json .}}' | jq '.Swarm.LocalNodeState | strings == "inactive"')
  elif [[ "${command}" =~ ^node\ update\ --label-rm\ ([^ ]+) ]]; then
    name="${BASH_REMATCH[1]}"
    is_done=$(docker_once node inspect "${target}" | jq --arg name "${name}" '.[0].Spec | objects | .Labels[$name] == null')
  elif [[ "${command}" =~ ^service\ create\ .*--name\ ([^ ]+) ]]; then
    is_done=$(probe_service_existence "${BASH_REMATCH[1]}" true false)
  elif [[ "${command}" == 'service rm '* ]]; then
    is_done=$(probe_service_existence "${target}" false true)
  fi
  case "${is_done}" in
    true) echo 'done' ;;
    false) echo repeatable ;;
    *) echo unknown ;;
  esac
} 2>/dev/null

# Prints one answer if a service exists and the other if it does not, or nothing if Docker cannot tell.
probe_service_existence() {
  local service="$1" if_present="$2" if_absent="$3"
  local error
  if error=$(docker_once service inspect "${service}" 2>&1 >/dev/null); then
    echo "${if_present}"
  elif [[ "${error,,}" == *'no such service'* ]]; then
    echo "${if_absent}"
  fi
}

# == swarm/service.sh

# Prints running or stopped for this host's Control Plane.
get_service_state() {
  local containers
  containers=$(get_containers) || return
  if [[ -n "${containers}" ]]; then echo running; else echo stopped; fi
}

# Requires the inventory's data directory and ports: on other ports, a healthy cluster looks like a lost one.
require_service_as_planned() {
  local container sources environment config
  container=$(get_latest_container)
  if [[ -z "${container}" ]]; then return; fi
  sources=$(jq -r '.Mounts[].Source' <<<"${container}")
  if ! has_data_dir_among "${sources}"; then
    die 78 "${SERVICE} does not mount ${DATA_DIR}, only: ${sources}" 'correct the inventory, and compile again'
  fi
  environment=$(jq -r '.Config.Env[]' <<<"${container}")
  config=$(get_config_path "${container}")
  require_planned_ports "${SERVICE}" "${environment}" "${config}"
}

# Compares the ports that NAME=VALUE lines or else a configuration file set with those in the inventory.
require_planned_ports() {
  local subject="$1" environment="$2" config="$3"
  local key variable port
  local -A planned=([http.port]="${API_URL##*:}")
  local -A purpose=([http.port]='its API' [etcd_server.client_port]='etcd' [etcd_server.peer_port]='its etcd peers')
  if is_one_of "${HOST}" "${SERVERS[@]}"; then
    planned+=([etcd_server.client_port]="${CLIENT_URL##*:}" [etcd_server.peer_port]="${PEER_URL##*:}")
  fi
  for key in "${!planned[@]}"; do
    variable="PGEDGE_${key/./__}"
    port=$(sed -n "s/^${variable^^}=//p" <<<"${environment}" | tail -n 1)
    if [[ -z "${port}" && -f "${config}" ]]; then port=$(jq -r ".${key} // empty" "${config}" 2>/dev/null) || port=''; fi
    if [[ -n "${port}" && "${port}" != "${planned["${key}"]}" ]]; then
      die 78 "${subject} serves ${purpose["${key}"]} on port ${port}, not ${planned["${key}"]}" \
        'correct the inventory, and compile again'
    fi
  done
}

# Prints where a container's configuration file is on this host, or nothing.
get_config_path() {
  local container="$1"
  local path mounts
  path=$(jq -r '.Args // [] | join("\n") | capture("(^|\n)(-c|--config-path)[=\n](?<path>[^\n]+)").path' <<<"${container}")
  if [[ -z "${path}" ]]; then return 0; fi
  mounts=$(jq -c '.Mounts // []' <<<"${container}")
  map_container_paths "${mounts}" <<<"${path}"
}

has_data_dir_among() {
  local sources="$1"
  local data_dir source resolved
  data_dir=$(realpath -m -- "${DATA_DIR}")
  while IFS= read -r source; do
    if resolved=$(realpath -m -- "${source}") && [[ "${data_dir}/" == "${resolved%/}/"* ]]; then return 0; fi
  done <<<"${sources}"
  return 1
}

# ==== 5. State ========================================================================================================
# What a host records about a recovery, so that every script can be interrupted and run again. Each recovery has its
# own directory, $RUN_DIR. Phase 1 ends with a checkpoint, and phases 2 to 4 refuse to run once it no longer applies.

# == progress.sh
# Works out where a recovery stands on this host, from the files in its directory. Any one trace of a stage proves it,
# so a file that someone has deleted does not turn the recovery back. The files of earlier releases count too.

# Prints the state of the recovery in a directory: how it was given up, or else its stage.
#   quorum-intact   it replaces hosts of a cluster that has kept its quorum, so nothing was restored
#   superseded      a later recovery has begun
#   rolling-back    a rollback has begun
#   rolled-back     the rollback has finished
get_recovery_state() {
  local directory="$1"
  if [[ -e "${directory}/quorum-intact" ]]; then
    echo quorum-intact
  elif [[ -e "${directory}/superseded" ]]; then
    echo superseded
  elif has_any_file "${directory}"/undo-on-*.done || [[ "${directory##*/}" == *.undone* ]]; then
    echo rolled-back
  elif [[ -e "${directory}/undone" ]]; then
    echo rolling-back
  else
    get_recovery_stage "${directory}"
  fi
}

# Prints the furthest stage that the recovery in a directory has reached, even if it was given up later.
#   on the recovery host   none, begun, restored, started (it may have accepted writes), finished
#   on any other host      none, begun, cleared (it has given up its old membership), rejoined
get_recovery_stage() {
  local directory="$1"
  if has_any_file "${directory}"/{*-verify-on-*.done,closed}; then
    echo finished
  elif has_any_file "${directory}"/{started,*-start-on-*.done} || has_opened_own_gate "${directory}"; then
    echo started
  elif has_any_file "${directory}"/{*{reattach,join,clear,restart}-on-*.done,returned}; then
    echo rejoined
  elif [[ -e "${directory}/cleared" ]]; then
    echo cleared
  elif has_any_file "${directory}"/{before/etcd,*-{restore,rewrite}-on-*.done}; then
    echo restored
  elif has_any_file "${directory}"/{id,before,*-prepare-on-*.done}; then
    echo begun
  else
    echo none
  fi
}

# Only the recovery host has the file `source`.
has_opened_own_gate() {
  local directory="$1"
  [[ -e "${directory}/source" && -s "${directory}/id" && -d "${directory%/*}/joined/$(<"${directory}/id")" ]]
}

# ==== 7. Archives =====================================================================================================
# Opens and verifies backups, which may be encrypted, compressed or on a share that hangs. A backup is used only once
# it is known to be complete and to belong to this cluster.
#
# State in plan-recovery/, on disk or in etcd: snapshots

# == archive.sh
# Reading backups. An archive is a tar file that starts with manifest.json and ends with snapshot.db.
# A bare etcd snapshot is a backup too, but holds no certificates or configuration.

# Prints the archives that this host has written, newest first. They are ordered by the sequence number that ends
# their names, because the clock may have been wrong.
list_archives() {
  local candidate
  for candidate in "${DATA_DIR}/plan-recovery/snapshots/${CLUSTER}-${HOST}-"????????T??????Z-*.tar; do
    if [[ "${candidate}" =~ Z-([1-9][0-9]*)\.tar$ ]]; then
      printf '%s\t%s\n' "${BASH_REMATCH[1]}" "${candidate}"
    fi
  done | sort -rn | cut -f 2-
}

# Prints the paths of the local backups, newest first. Bare snapshots can only be placed by modification time.
list_backup_files() {
  local directory="${DATA_DIR}/plan-recovery/snapshots" archives snapshots file
  local -a newer=() older=()
  if ! is_responding "${directory}"; then
    warn "the backups in ${directory} are left out, because its file system does not respond"
    return 0
  fi
  if [[ ! -d "${directory}" ]]; then return 0; fi
  archives=$(list_archives)
  snapshots=$(find -L "${directory}" -maxdepth 1 -type f -name '*.db' -printf '%T@\t%p\n' | sort -rn | cut -f 2-)
  while IFS= read -r file; do
    if [[ "${file}" -nt "${archives%%$'\n'*}" ]]; then
      newer+=("${file}")
    else
      older+=("${file}")
    fi
  done <<<"${snapshots}"
  printf '%s\n' "${newer[@]}" "${archives}" "${older[@]}" | sed '/^$/d'
}

# Prints the SHA-256 of standard input. openssl is several times faster than sha256sum on most hosts.
hash_stream() {
  openssl dgst -sha256 -r | cut -d ' ' -f 1
}

# Exits because a backup is unusable.
reject_backup() {
  local file="$1" problem="$2"
  die 78 "${file} ${problem}" 'copy the file again, or use another backup'
}

# Checks the SHA-256 that etcd appends to a snapshot. "etcdutl snapshot status" does not.
has_valid_trailer() {
  local file="$1" expected actual
  expected=$(tail -c 32 -- "${file}" | od -An -v -tx1 | tr -d ' \n') || return
  actual=$(head -c -32 -- "${file}" | hash_stream) || return
  [[ "${actual}" == "${expected}" ]]
}

# Prints the manifest fields that describe a snapshot, or fails if etcdutl finds its pages inconsistent.
get_snapshot_facts() {
  local file="$1" size token
  size=$(stat -L -c %s -- "${file}") || return
  # The cluster's join token starts with the fingerprint of its CA.
  token=$(grep -azoE -m 1 'PGEDGE-[0-9a-f]{64}' -- "${file}" | tr -d '\0') || token=''
  # The storage version is empty until etcd 3.6 has recorded one, which means the 3.5 format.
  timeout --foreground 1h etcdutl snapshot status -w json -- "${file}" 2>/dev/null \
    | jq --argjson size "${size}" --arg ca "${token:7:64}" \
      '{revision, keys: .totalKey, storageVersion: ((.version | select(. != "")) // "3.5"), $size, $ca}'
}

# Prints the voting members in a snapshot. etcd stores each as JSON, and a learner has a further field before its name.
# A member that was removed shortly before may still be in a free page, which errs on the safe side.
get_snapshot_voters() {
  local file="$1"
  local entries
  entries=$(grep -azoE '"peerURLs":\[[^]]*\],"name":"[[:alnum:]._-]+"' -- "${file}" | tr '\0' '\n') || entries=''
  sed -n 's/.*"name":"\(.*\)"/\1/p' <<<"${entries}" | sort -u
}

# Verifies a bare snapshot, or a copy of member/snap/db, and writes a manifest for it.
open_snapshot() {
  local file="$1" directory="$2" size created facts voters trailer_check=''
  size=$(stat -L -c %s -- "${file}")
  created=$(stat -L -c %Y -- "${file}")
  # A database consists of whole pages, and a saved snapshot adds a 32-byte checksum.
  if ((size % 512 == 32)); then
    has_valid_trailer "${file}" || exit 1 &
    trailer_check="$!"
  elif ((size == 0 || size % 512 != 0)); then
    reject_backup "${file}" 'is truncated, or is not a backup'
  fi
  facts=$(get_snapshot_facts "${file}") || facts=''
  if [[ -n "${trailer_check}" ]] && ! wait "${trailer_check}"; then
    reject_backup "${file}" 'is damaged: its checksum does not match'
  fi
  if [[ -z "${facts}" ]]; then reject_backup "${file}" 'is damaged, or is not a backup: etcdutl cannot read it'; fi
  voters=$(get_snapshot_voters "${file}")
  jq --argjson created "${created}" --arg voters "${voters}" '. + {$created, host: null, voters: ($voters / "\n")}' \
    <<<"${facts}" >"${directory}/manifest.json"
}

# Extracts the manifest, and exits unless it is intact, in a known format and from this cluster.
unpack_manifest() {
  local file="$1" archive_head="$2" directory="$3" format cluster
  if ! tar -xf - -C "${directory}" --occurrence manifest.json manifest.sha256 <"${archive_head}" 2>/dev/null \
    || ! (cd -- "${directory}" && sha256sum --check --strict --status manifest.sha256 2>/dev/null); then
    reject_backup "${file}" 'is damaged, or is not a backup: it has no valid manifest'
  fi
  format=$(jq -r .format "${directory}/manifest.json")
  if [[ "${format}" != 'backup/1' ]]; then
    die 78 "${file} has the unknown format ${format}" 'use the bundle that made this backup'
  fi
  cluster=$(jq -r .cluster "${directory}/manifest.json")
  if [[ "${cluster}" != "${CLUSTER}" ]]; then
    die 78 "${file} is a backup of cluster ${cluster}, not ${CLUSTER}" \
      "use a backup of ${CLUSTER}, or the bundle of ${cluster}"
  fi
}

# Verifies the files in an archive against the manifest, and extracts all of them except the snapshot.
open_archive() {
  local file="$1" directory="$2" checksums size
  local archive_head="${directory}/head.tar" manifest="${directory}/manifest.json"
  require_gnu_tar
  read_archive_head "${file}" "${directory}"
  size=$(stat -L -c %s -- "${file}")
  if is_plain_archive "${directory}" && ((size % 10240 != 0)); then
    reject_backup "${file}" 'is truncated: it ends in the middle of a tar record'
  fi
  unpack_manifest "${file}" "${archive_head}" "${directory}"

  checksums=$(jq -r '.files | del(."snapshot.db") | to_entries[] | "\(.value)  \(.key)"' "${manifest}")
  if ! cut -c 67- <<<"${checksums}" \
    | tar -xf "${archive_head}" -C "${directory}" --occurrence --no-recursion --verbatim-files-from -T - 2>/dev/null \
    || ! (cd -- "${directory}" && sha256sum --check --strict --status <<<"${checksums}" 2>/dev/null); then
    reject_backup "${file}" 'is truncated or damaged: its certificates and configuration do not match the manifest'
  fi
  rm -- "${archive_head}"

  # With --apply, extract_snapshot verifies the snapshot before anything is stopped. A large one is not read twice.
  size=$(jq '.size // 0' "${manifest}")
  if [[ -z "${OPTIONS[--apply]:-}" ]] || ((size < 16 * 1024 * 1024)); then
    verify_archived_snapshot "${file}" "${directory}"
  fi
}

is_plain_archive() {
  local directory="$1"
  [[ -z "$(<"${directory}/decoders")" ]]
}

verify_archived_snapshot() {
  local file="$1" directory="$2"
  local checksum
  checksum=$(stream_snapshot "${file}" "${directory}" 2>/dev/null | hash_stream) \
    || reject_backup "${file}" 'is truncated or damaged: it cannot be read to the end'
  require_snapshot_checksum "${file}" "${directory}" "${checksum}"
}

require_snapshot_checksum() {
  local file="$1" directory="$2" actual="$3"
  local expected
  expected=$(jq -r '.files."snapshot.db"' "${directory}/manifest.json")
  if [[ "${actual}" != "${expected}" ]]; then
    reject_backup "${file}" 'is damaged: the snapshot checksum does not match'
  fi
}

# Verifies a backup of any format, or exits. It writes only to the given directory: manifest.json and, from an
# archive, certificates and configuration.
open_backup() {
  local file="$1" directory="$2" format version ca
  require_responding "${file}" 'start its server, or use another copy of the backup'
  if [[ -p "${file}" ]]; then die 78 "${file} is a pipe, but a backup is read several times" 'save it as a file'; fi
  if [[ ! -f "${file}" ]]; then die 78 "backup ${file} not found" 'copy it to this host, or correct the path'; fi
  mkdir -p -- "${directory}"
  format=$(get_backup_format "${file}")
  if [[ "${format}" == 'snapshot' ]]; then
    open_snapshot "${file}" "${directory}"
  else
    open_archive "${file}" "${directory}"
  fi
  version=$(jq -r .storageVersion "${directory}/manifest.json")
  if [[ ! "${version}" =~ ^3\.[56](\.|$) ]]; then
    die 78 "${file} has etcd storage version ${version}, not 3.6" 'use a backup that no later etcd release has opened'
  fi
  ca=$(jq -r .ca "${directory}/manifest.json")
  if [[ -z "${ca}" ]]; then
    die 78 "${file} is not a Control Plane backup: it holds no join token" "use a backup of ${CLUSTER}"
  fi
}

# == encoding.sh
# An archive may be encrypted, compressed, or both in either order. The content decides, because files get renamed in
# transit.

# Prints archive, snapshot, or the program that decodes the file.
get_backup_format() {
  local file="$1" magic
  magic=$(head -c 13 -- "${file}" | od -An -v -tx1 | tr -d ' \n')
  case "${magic}" in
    6d616e69666573742e6a736f6e) echo archive ;;                   # manifest.json
    6167652d656e6372* | 2d2d2d2d2d424547494e204147) echo 'age' ;; # age-encr, -----BEGIN AG
    1f8b*) echo 'gzip' ;;
    28b52ffd*) echo 'zstd' ;;
    fd377a585a*) echo 'xz' ;;
    425a68*) echo 'bzip2' ;;
    *) echo snapshot ;;
  esac
}

# Copies the key that --identity names into memory, because a pipe can be read only once.
load_identity() {
  local identity="${OPTIONS[--identity]:-}"
  if [[ -z "${identity}" || -e "${SCRATCH}/identity" ]]; then return; fi
  read_identity "${identity}" >"${SCRATCH}/identity"
  if [[ ! -s "${SCRATCH}/identity" ]]; then
    die 64 "--identity ${identity} is empty" 'check the command that prints the key; a pipe can be read only once'
  fi
}

read_identity() {
  local identity="$1"
  local key=''
  if [[ "${identity}" == '-' && -t 0 ]]; then
    info 'Paste the age private key:'
    read -rs key || true
    printf '%s' "${key}"
  elif [[ "${identity}" == '-' ]] || [[ -r "${identity}" && ! -d "${identity}" ]]; then
    cat -- "${identity}"
  else
    die 64 "key file ${identity} not found" \
      'correct the path after --identity. sudo does not pass on <(COMMAND), so pipe the key into --identity - instead'
  fi
}

require_decoder() {
  local file="$1" decoder="$2"
  if [[ "${decoder}" == 'age' && -z "${OPTIONS[--identity]:-}" ]]; then
    die 64 "${file} is encrypted" 'add --identity KEYFILE, the file with the age private key'
  elif ! type -P "${decoder}" >/dev/null; then
    die 69 "${decoder} is not installed, and is needed to read ${file}" \
      "install it, or run \"${decoder} -d\" on another machine and use the resulting file"
  elif [[ "${decoder}" == 'age' ]]; then
    load_identity
  fi
}

# Passes standard input through the given decoders, outermost first.
decode_backup() {
  local decoder="$1"
  if (($# > 1)); then
    decode_backup "${decoder}" | decode_backup "${@:2}"
  elif [[ "${decoder}" == 'age' ]]; then
    age --decrypt --identity "${SCRATCH}/identity"
  else
    "${decoder}" -dc
  fi
}

# Writes the first 16 MiB of the decoded archive, which hold everything except the snapshot, to head.tar in a
# directory, and the decoders that it took to "decoders".
read_archive_head() {
  local file="$1" directory="$2"
  local format error
  local -a decoders=()
  head -c 16M -- "${file}" >"${directory}/head.tar"
  while format=$(get_backup_format "${directory}/head.tar") && [[ "${format}" != 'archive' ]]; do
    if [[ "${format}" == 'snapshot' ]] || ((${#decoders[@]} > 3)); then
      die 78 "${file} is not a backup archive, even after ${decoders[*]}" \
        "if it is a bare etcd snapshot, unpack it with ${decoders[0]} -d and use the resulting file"
    fi
    require_decoder "${file}" "${format}"
    decoders+=("${format}")
    # A decoder also fails when head stops reading, so its exit status means nothing here.
    error=$({ decode_backup "${decoders[@]}" <"${file}" | head -c 16M >"${directory}/head.tar"; } 2>&1) || true
    if [[ -s "${directory}/head.tar" ]]; then continue; fi
    if [[ "${format}" != 'age' ]]; then reject_backup "${file}" "is truncated or damaged: ${error//$'\n'/ }"; fi
    die 78 "cannot decrypt ${file} with ${OPTIONS[--identity]} (${error%%$'\n'*})" \
      'use a private key that matches before.recipients; if this one does, the file is truncated or damaged'
  done
  echo "${decoders[*]}" >"${directory}/decoders"
}

# Writes the etcd snapshot to standard output, from an archive that has been opened in a directory.
stream_snapshot() {
  local file="$1" directory="$2"
  local -a decoders
  # With --ignore-zeros, tar reads to the very end, so age gets to authenticate all of the file.
  local -a extract=(tar -xO --blocking-factor 160 --read-full-records --ignore-zeros -f - snapshot.db)
  read -ra decoders <"${directory}/decoders"
  if ((${#decoders[@]} > 0)); then
    decode_backup "${decoders[@]}" <"${file}" | "${extract[@]}"
  else
    "${extract[@]}" <"${file}"
  fi
}

# == share.sh
# Backups may be on a network share, which the outage that took the servers can take too.

# Fails if the file system of a path does not answer within 3 s, where any other access would block for good. The
# path need not exist. Unlike a file's attributes, the statistics of a file system are never cached.
is_responding() {
  local path="$1"
  local status=0 killed=137
  timeout --signal=KILL 3 stat -f -- "${path}" || status="$?"
  ((status != killed))
} >/dev/null 2>&1

require_responding() {
  local path="$1" fix="$2"
  if ! is_responding "${path}"; then die 75 "the file system of ${path} does not respond" "${fix}"; fi
}

# ==== 16. Monitoring ==================================================================================================
# Observes the hosts and the cluster, and changes neither. triage.sh reports what an incident has left, and watch.sh
# warns before one.
#
# Sets: ADDRESS, API_URL, AWAITED_PROBES, CLIENT_URL, COPY_DIR, DATA_DIR, DOCKER_INFO, MODE, PEER_URL, SERVICE
# State in plan-recovery/, on disk or in etcd: closed, holds, snapshots

# == triage/backups.sh
# The backups that triage.sh offers as restore sources.

# Checks the backups named by --from and the inventory, the newest local ones, and snapshots of earlier recoveries.
# Only the first is worth waiting for.
start_backup_checks() {
  local listing file count=0
  local -a newest=()
  local -A seen=()
  if is_backup_reachable "${DATA_DIR}/plan-recovery/snapshots"; then
    listing=$(list_backup_files)
    mapfile -t -n 10 newest <<<"${listing}"
  fi
  for file in "${OPTIONS[--from]:-}" "${PLANNED_BACKUP}" "${newest[@]}" "${DATA_DIR}"/plan-recovery/*-*/snapshot.db; do
    if [[ -z "${file}" || -n "${seen["${file}"]:-}" ]]; then continue; fi
    seen["${file}"]='yes'
    if ! is_backup_reachable "${file}" || [[ ! -f "${file}" ]]; then continue; fi
    count=$((count + 1))
    start_check "snapshot.${count}" "backup ${file} is intact" check_backup_file "${file}" "${count}"
    if ((count > 1)); then make_probe_optional; fi
  done
}

# Like is_responding, but also notes the path for the report.
is_backup_reachable() {
  local path="$1"
  if is_responding "${path}"; then return 0; fi
  printf '%s\n' "${path}" >>"${SCRATCH}/probes/hanging"
  return 1
}

get_backup_kind() {
  local file="$1"
  local format size
  format=$(get_backup_format "${file}")
  size=$(stat -L -c %s -- "${file}")
  if [[ "${format}" == 'age' ]]; then
    echo encrypted
  elif [[ "${format}" != 'snapshot' ]]; then
    echo archive
  elif ((size % 512 == 0)); then
    echo raw
  else
    echo saved
  fi
}

check_backup_file() {
  local file="$1" number="$2"
  local directory="${SCRATCH}/backup.${number}" status=0 kind manifest backup_ca own_ca
  printf 'path %s\n' "${file}"
  stat -L -c $'bytes %s\nmodified %Y' -- "${file}"
  kind=$(get_backup_kind "${file}")
  echo "kind ${kind}"
  if [[ "${kind}" == 'archive' ]] && manifest=$(tar -xOf "${file}" --occurrence manifest.json); then
    echo "manifest ${manifest//$'\n'/}"
  fi

  # One at a time, so that the first is verified even if the time runs out.
  while ((number > 1)) && [[ ! -e "${SCRATCH}/probes/snapshot.$((number - 1)).status" ]]; do sleep 0.1; done
  if is_one_of "${kind}" saved raw; then require_etcd_tools 'etcdutl'; fi
  open_backup "${file}" "${directory}" & # in a condition, errexit would not apply to it
  wait "$!" || status="$?"
  if ((status == 78)) && [[ "${kind}" == 'saved' ]] && ! has_valid_trailer "${file}"; then
    echo 'checksum bad'
  elif ((status == 78)) && [[ "${kind}" != 'encrypted' ]]; then # there, the key may be at fault
    echo 'kind broken'
  fi
  if ((status != 0)); then exit "${status}"; fi

  manifest=$(<"${directory}/manifest.json")
  echo "manifest ${manifest//$'\n'/}"
  if [[ "${kind}" != 'raw' ]]; then echo 'checksum good'; fi
  backup_ca=$(jq -r .ca <<<"${manifest}")
  if own_ca=$(get_ca_fingerprint certificates/ca.crt) && [[ "${own_ca}" != "${backup_ca}" ]]; then
    die 78 "${file} belongs to a cluster with another CA" 'use a backup of this cluster'
  fi
  echo "ca \"${backup_ca}\""
}

# == triage/compare.sh
# triage.sh --compare.

# Prints the ranking and the next command. Exits with 78 if no host can be recommended.
compare_evidence() {
  local file inputs='' excluded now preferred comparison host backup
  for file in "$@"; do
    if [[ ! -r "${file}" || -d "${file}" ]]; then die 78 "cannot read ${file}" 'name the files written by triage.sh --json'; fi
    inputs+=$(jq -Rs --arg file "${file}" 'try {$file, evidence: fromjson} catch {$file, problem: "not valid JSON"}' -- "${file}")
  done
  excluded=$(jq -Rc 'split(",")' <<<"${OPTIONS[--without]:-}")
  printf -v now '%(%s)T' -1
  preferred=$(get_planned_host "${SELF%/*}")
  comparison=$(jq -s --argjson now "${now}" --argjson without "${excluded}" --arg preferred "${preferred}" \
    "${COMPARE_JQ}" <<<"${inputs}")
  if [[ -n "${OPTIONS[--json]:-}" ]]; then printf '%s\n' "${comparison}"; else jq -r '.lines[]' <<<"${comparison}"; fi

  host=$(jq -r '.host // empty' <<<"${comparison}")
  if [[ -z "${host}" ]]; then exit 78; fi
  backup=$(jq -r '.snapshot.path // empty' <<<"${comparison}")
  print_recovery_command "${host}" "${backup}" | print_report
}

# Prints the recovery host of the plan in a directory, or nothing.
get_planned_host() {
  local directory="$1"
  jq -r .recovery.host "${directory}/plan.json" 2>/dev/null || true
}

print_recovery_command() {
  local host="$1" backup="$2"
  local directory planned_host
  for directory in "${SELF%/*}" "${SELF%/*}/${host}" "${SELF%/*/*}/${host}"; do
    planned_host=$(get_planned_host "${directory}")
    if [[ "${planned_host}" == "${host}" ]]; then
      echo "Bundle: ${directory}"
      echo "Next: on ${host}, in its copy of that directory, run: bash recover.sh${backup:+ --from ${backup@Q}}"
      return
    fi
  done
  echo "Next: this bundle has no plan for ${host}. On a workstation, run plan choose with the same files and the inventory."
}

# == triage/etcd.sh
# What triage.sh reports beyond quorum: etcd's alarms, and the promotion holds of a recovery.

get_client_urls() {
  local row mode client_url
  for row in "${ENDPOINTS[@]}"; do
    read -r _ mode _ _ _ client_url _ <<<"${row}"
    if [[ "${mode}" == 'server' ]]; then echo "${client_url}"; fi
  done | paste -sd ,
}

# Prints "DATABASE:NODE held" for each hold. etcd has them all, but only while it has a leader.
collect_holds() {
  local endpoints
  list_hold_files | sed 's/$/ held/'
  endpoints=$(get_client_urls)
  ETCDCTL_ENDPOINTS="${endpoints}" etcdctl_within "${LIMIT}" get --prefix --keys-only plan-recovery/holds/ \
    | sed -n 's,^plan-recovery/holds/\(.*\),\1 held,p'
}

# With an alarm, etcd keeps its leader but rejects writes. Prints the alarm, and the commands that clear NOSPACE.
collect_alarm() {
  local response endpoints script
  local -a lines
  response=$(etcd_http_request "${LIMIT}" "${CLIENT_URL}/health?serializable=true")
  if [[ ! "${response}" =~ \"reason\":\"ALARM\ ([A-Z]+) ]]; then return; fi
  echo "alarm ${BASH_REMATCH[1]}"
  endpoints=$(get_client_urls)
  lines=("(cd ${DATA_DIR@Q} && export PATH=${PATH@Q} ETCDCTL_ENDPOINTS=${endpoints@Q}"
    '  ETCDCTL_CACERT=certificates/ca.crt ETCDCTL_CERT=certificates/etcd-user.crt ETCDCTL_KEY=certificates/etcd-user.key'
    "  ETCDCTL_USER=\$(jq -r '.etcd_username + \":\" + .etcd_password' generated.config.json)"
    '  export ETCDCTL_CACERT ETCDCTL_CERT ETCDCTL_KEY ETCDCTL_USER ETCDCTL_DIAL_TIMEOUT=30s ETCDCTL_COMMAND_TIMEOUT=1h'
    "  etcdctl compact --physical \"\$(etcdctl get -w json / | jq .header.revision)\""
    '  etcdctl defrag; etcdctl alarm disarm)')
  if [[ -n "${SUDO_USER:-}" ]]; then # only root can enter the data directory
    printf -v script '%s\n' "${lines[@]}"
    lines=("sudo bash -c ${script@Q}")
  fi
  printf 'command %s\n' "${lines[@]}"
}

# == triage/local.sh
# The probes of triage.sh on the local host. They print "KEY VALUE" lines, which facts.jq reads.

# Sets the variables that describe this host, and changes to its data directory.
load_local_host() {
  local row
  row=$(get_local_endpoint)
  read -r _ MODE SERVICE ADDRESS API_URL CLIENT_URL PEER_URL DATA_DIR <<<"${row}"
  cd -P -- "${DATA_DIR}" 2>/dev/null || cd -- "${SCRATCH}"
  load_credentials "${DATA_DIR}" || true # the certificates are enough
}

start_data_probes() {
  start_probe recoveries collect_recoveries
  if [[ "${MODE}" == 'client' ]]; then return; fi
  start_probe data collect_data_files
  start_probe holds collect_holds
  start_probe closed list_closed_nodes
  start_probe alarm collect_alarm
  if [[ -d certificates ]]; then start_check certificates 'the etcd certificates are valid' check_certificates; fi
  start_backup_checks
}

collect_service_state() {
  local field="$1"
  local state
  state=$(get_service_state)
  echo "state ${state}"
  printf 'evidence {"controlPlane": {"%s": "%s"}}\n' "${field}" "${state/stopped/gone}"
}

collect_tools() {
  local name
  local -a etcd_tools=('etcdctl')
  if [[ "${MODE}" == 'server' ]]; then etcd_tools+=('etcd' 'etcdutl'); fi
  for name in "$@" "${etcd_tools[@]}"; do
    if ! type -P "${name}" >/dev/null; then
      echo "${name} missing"
    elif is_one_of "${name}" "${etcd_tools[@]}" && ! (require_etcd_tools "${name}") 3>/dev/null; then
      echo "${name} unusable"
    else
      echo "${name} ok"
    fi
  done
}

check_certificates() {
  local fingerprint name expiry
  fingerprint=$(get_ca_fingerprint certificates/ca.crt)
  echo "fingerprint \"${fingerprint}\""
  for name in ca etcd-user etcd-server; do
    if expiry=$(get_earliest_expiry "certificates/${name}.crt"); then echo "${name} ${expiry}"; fi
  done
  require_valid_certificates certificates
  require_certified_address certificates
}

# Reads only file metadata, because a running etcd holds the database.
collect_data_files() {
  local database='etcd/member/snap/db' lock_status=0
  local -a logs=(etcd/member/wal/*.wal) raft_snapshots=(etcd/member/snap/*.snap)
  if [[ ! -f "${database}" ]]; then
    printf '%s\n' 'database absent' 'inUse false'
    return
  fi
  echo 'database file'
  flock --shared --nonblock --conflict-exit-code 75 "${database}" true || lock_status="$?"
  if ((lock_status == 0)); then echo 'inUse false'; elif ((lock_status == 75)); then echo 'inUse true'; fi
  date -u -r "${database}" '+lastWrite %FT%TZ'
  stat -L -c 'databaseBytes %s' "${database}"
  if [[ "${logs[-1]}" =~ -([0-9a-f]{16})\.wal$ ]]; then # named after the index that follows the previous file
    echo "logFiles ${#logs[@]}"
    echo "raftIndexAtLeast $((16#${BASH_REMATCH[1]} > 0 ? 16#${BASH_REMATCH[1]} - 1 : 0))"
  fi
  if [[ "${raft_snapshots[-1]}" =~ ([0-9a-f]{16})-([0-9a-f]{16})\.snap$ ]]; then
    echo "snapTerm $((16#${BASH_REMATCH[1]}))"
    echo "snapIndex $((16#${BASH_REMATCH[2]}))"
  fi
  du -sb etcd/member/ | awk '{ print "bytes", $1 }'
}

# The evidence format has names of its own for some states.
collect_recoveries() {
  local directory state
  for directory in plan-recovery/*-[0-9]*; do
    state=$(get_recovery_state "${directory}")
    case "${state}" in
      none | quorum-intact) continue ;;
      rejoined) state='returned' ;;
      finished | superseded) state='closed' ;;
      rolling-back | rolled-back) state='undone' ;;
      *) ;;
    esac
    echo "${directory##*/} ${state}"
  done
}

create_copy_dir() {
  local parent="$1"
  local resolved
  resolved=$(realpath -m -- "${parent}")
  if [[ "${parent}" != /* || "${resolved}/" == "${PWD}/"* ]] \
    || ! COPY_DIR=$(mktemp -d "${resolved}/plan-triage.XXXXXXXX" 2>/dev/null); then
    die 64 "cannot copy the data to ${parent}" "give --deep the absolute path of a writable directory outside ${DATA_DIR}"
  fi
}

# A stopped member's log may be ahead of its database, so only etcd can tell its revision. It runs on a copy.
check_stopped_member() {
  local client_url='http://127.0.0.1:32379' peer_url='http://127.0.0.1:32380'
  local etcd_pid last_line
  if [[ ! -f etcd/member/snap/db ]] || ! flock --shared --nonblock etcd/member/snap/db true; then
    die 75 '--deep was skipped: the etcd data is in use or missing' 'use it only on a stopped member'
  fi
  if is_listening "${client_url}"; then die 75 "${client_url} is in use" 'wait for the other script to finish'; fi
  require_etcd_tools 'etcd'
  require_space_for_copy
  cp -aL --sparse=always -- etcd "${COPY_DIR}/etcd"
  etcd --name "${HOST}" --data-dir "${COPY_DIR}/etcd" --force-new-cluster --listen-client-urls "${client_url}" \
    --advertise-client-urls "${client_url}" --listen-peer-urls "${peer_url}" >"${COPY_DIR}/log" 2>&1 &
  etcd_pid="$!"
  until http_request 5 "${client_url}/metrics" | filter_metrics | grep -E '^(revision|keys|memberId) '; do
    if [[ ! -d "/proc/${etcd_pid}" ]]; then
      last_line=$(grep -m 1 -E '"level":"(panic|fatal)"|^panic' "${COPY_DIR}/log") || last_line='no error was logged'
      die 78 "etcd does not start on a copy of the data: ${last_line:0:300}" \
        'recover on another server, or run bash recover.sh here: it lists the backups if the data is unusable'
    fi
    sleep 0.5
  done
  http_request 5 --include "${peer_url}/members" || true
  kill -KILL "${etcd_pid}"
}

require_space_for_copy() {
  local size free memory
  size=$(du -skL etcd | cut -f 1)
  free=$(df -k --output=avail -- "${COPY_DIR}" | tail -n 1)
  memory=$(awk '$1 == "MemAvailable:" { print $2 }' /proc/meminfo)
  if [[ "${COPY_DIR}" == /dev/shm/* ]] && ((memory < free)); then free="${memory}"; fi
  if ((free < size * 2 + 65536)); then
    die 75 "${COPY_DIR%/*} has $((free)) KiB free, too little to open a copy of ${size} KiB" \
      'name a directory on a larger disk: bash triage.sh --deep DIR'
  fi
}

# == triage/network.sh
# The network probes of triage.sh. Each is named after its row in ENDPOINTS.

start_network_probes() {
  local row mode api_url client_url peer_url
  for row in "${!ENDPOINTS[@]}"; do
    read -r _ mode _ _ api_url client_url peer_url _ <<<"${ENDPOINTS[row]}"
    if [[ "${mode}" == 'server' ]]; then
      start_probe "client.${row}" collect_health "${client_url}"
      start_probe "metrics.${row}" collect_metrics "${client_url}"
      start_probe "peer.${row}" collect_membership "${peer_url}" "${SCRATCH}/probes/metrics.${row}"
    elif ((row >= 100)); then
      continue # clients do not affect the verdict, and too many probes would starve the others
    fi
    start_probe "api.${row}" collect_api_status "${api_url}"
  done
}

# Ends the probe unless the port is open. Unlike is_listening, it tells a refusal, which proves that the machine is up,
# from silence. Bash reports the errno only as text.
require_open_port() {
  local endpoint="${1#*://}"
  local error
  endpoint="${endpoint//[][]/}"
  echo 'port unreachable' # stands if the attempt times out
  # shellcheck disable=SC2016  # expanded by the inner bash
  if error=$(timeout "${LIMIT}" bash -c '</dev/tcp/"$0"/"$1"' "${endpoint%:*}" "${endpoint##*:}" 2>&1); then
    echo 'port open'
    return
  fi
  if [[ "${error}" == *'Connection refused'* ]]; then echo 'port closed'; fi
  exit 0
}

collect_api_status() {
  local url="$1"
  require_open_port "${url}"
  api_request "${LIMIT}" -o /dev/null -w 'http %{http_code}\n' "${url}/v1/hosts"
}

collect_health() {
  local url="$1"
  require_open_port "${url}"
  etcd_http_request "${LIMIT}" -S --include "${url}/health?exclude=NOSPACE&exclude=CORRUPT"
  printf '\nreceived %(%s)T\n' -1
  # The header of this response has the raft term. It needs neither a leader nor a login.
  etcd_http_request "${LIMIT}" --data-binary '{"linearizable": false}' "${url}/v3/cluster/member/list"
}

collect_metrics() {
  local url="$1"
  etcd_http_request "${LIMIT}" "${url}/metrics" | filter_metrics
}

filter_metrics() {
  sed -n -e 's/^etcd_server_has_leader /hasLeader /p' \
    -e 's/^etcd_debugging_mvcc_current_revision /revision /p' \
    -e 's/^etcd_debugging_mvcc_keys_total /keys /p' \
    -e 's/^etcd_server_proposals_applied_total /raftIndex /p' \
    -e 's/^etcd_server_proposals_committed_total /committed /p' \
    -e 's/^etcd_mvcc_db_total_size_in_bytes /databaseBytes /p' \
    -e 's/^etcd_server_id{server_id=\("[0-9a-f]*"\)}.*/memberId \1/p'
}

collect_membership() {
  local url="$1" metrics_file="$2"
  require_open_port "${url}"
  etcd_http_request "${LIMIT}" --http1.1 --include "${url}/members"
  # Asking for the revision here makes the member hash all of its keys, so give the metrics a head start.
  sleep 0.5
  if [[ ! -s "${metrics_file}" ]]; then
    echo
    etcd_http_request "${LIMIT}" --http1.1 -X GET --data-binary '{}' "${url}/members/hashkv"
  fi
}

# == triage/orchestrator.sh
# The orchestrator checks of triage.sh. A bundle carries only those of its own orchestrator.

# Phase 1 can revive only a Swarm that this machine still manages, unlocked and with a valid certificate.
check_swarm() {
  local state docker_root complaint
  local start_over='if no other manager is left, run docker swarm leave --force; phase 1 then creates a new Swarm'
  if ! DOCKER_INFO=$(docker_once info --format '{{json .}}' 2>"${SCRATCH}/docker-error"); then DOCKER_INFO='{}'; fi
  state=$(get_swarm_state)
  echo "evidence {\"swarm\": {\"state\": \"${state}\"}}"
  complaint=$(get_docker_info '.ServerErrors[0] // .Swarm.Error')
  if [[ "${state}" == 'down' ]]; then
    die 75 "Docker does not respond: ${complaint:-$(<"${SCRATCH}/docker-error")}" 'systemctl status docker'
  fi

  # If etcd has quorum, findings.jq gives its own advice, which needs the address.
  get_docker_info '"address \(.Swarm.NodeAddr | strings)"'
  docker_root=$(get_docker_info .DockerRootDir)
  if has_expired "${docker_root}/swarm/certificates/swarm-node.crt"; then
    die 78 "this node's Swarm certificate has expired, so the Swarm cannot be revived here" "check the clock; ${start_over}"
  elif [[ "${state}" != 'locked' ]] && grep -qs ENCRYPTED "${docker_root}/swarm/certificates/swarm-node.key"; then
    echo 'evidence {"swarm": {"autolocked": true}}'
    die 78 'the Swarm is autolocked, so it cannot be revived' \
      "while it has a leader, run docker swarm update --autolock=false; ${start_over}"
  fi
  if [[ "${state}" == 'worker' ]] && ! has_reachable_manager; then
    echo 'orphaned true'
    die 78 'this Swarm worker cannot reach any manager' "start a manager; ${start_over}"
  fi
  case "${state}:${MODE}" in
    manager:* | worker:client) ;;
    leaderless:* | recovering:*)
      echo 'revivable true'
      die 78 'this Swarm manager cannot reach a leader' 'start the other managers; if most are lost, phase 1 revives the Swarm'
      ;;
    worker:*) die 78 'this server is a Swarm worker, so it cannot be the recovery host' \
      "promote it with docker node promote; ${start_over}" ;;
    inactive:*) die 78 'this machine is not in a Swarm' \
      'recover on a surviving manager if there is one; here, phase 1 needs the stack file or a backup archive to create a new Swarm' ;;
    locked:*) die 78 'the Swarm is locked' 'docker swarm unlock' ;;
    pending:*) die 75 'this machine is still connecting to its Swarm' 'run triage.sh again in a minute' ;;
    *) die 78 "the Swarm is in state ${state}: ${complaint}" "systemctl restart docker; ${start_over}" ;;
  esac
}

get_swarm_state() {
  local node
  node=$(get_docker_info '.Swarm | "\(.LocalNodeState // ""):\(.ControlAvailable)"')
  case "${node}" in
    :*) echo down ;;
    active:true) if docker_once node ls --quiet >/dev/null 2>&1; then echo manager; else echo leaderless; fi ;;
    active:*) echo worker ;;
    pending:true) echo recovering ;;
    *) echo "${node%:*}" ;;
  esac
}

# Also succeeds if Docker names no manager, because that proves nothing.
has_reachable_manager() {
  local listing listening
  local -a managers
  listing=$(get_docker_info '[.Swarm.RemoteManagers[]?.Addr] | join(" ")')
  read -ra managers <<<"${listing}"
  listening=$(get_listening "${LIMIT}" "${managers[@]}")
  [[ -z "${listing}" || -n "${listening}" ]]
}

has_expired() {
  local certificate="$1"
  local expiry now
  printf -v now '%(%s)T' -1
  expiry=$(get_earliest_expiry "${certificate}") && ((expiry < now))
}

collect_replicas() { with_timeout "${LIMIT}" docker service ls --format '{{.Name}} {{.Replicas}}'; }

# == triage/probes.sh
# Runs the probes of triage.sh in parallel. Each network request has a short limit of its own, so the overall
# limit can be generous: it only ends local checks that hang.

# Runs a command in the background. Its output goes to probes/NAME, and its exit status to NAME.status. A probe that
# times out has no status, but what it printed until then still counts.
start_probe() {
  local result="${SCRATCH}/probes/$1"
  (
    trap 'echo "$?" >"${result}.status"' EXIT
    "${@:2}"
  ) >"${result}" 2>&1 3>&1 </dev/null &
  AWAITED_PROBES+=("$!")
}

# Lets the latest probe run for LIMIT seconds, and beyond that only while others are still running.
make_probe_optional() { unset 'AWAITED_PROBES[-1]'; }

# Starts a probe that becomes a finding: the claim if it succeeds, otherwise the error that it exits with.
start_check() {
  local name="$1" claim="$2"
  printf '%s\n' "${claim}" >"${SCRATCH}/probes/${name}.claim"
  start_probe "${name}" "${@:3}"
}

wait_for_probes() {
  local seconds="$1"
  local started="${SECONDS}" running
  while running=$(jobs -rp) && [[ -n "${running}" ]] && ((SECONDS - started <= seconds)); do
    if ((SECONDS - started > LIMIT)) && ! has_awaited_probe "${running}"; then break; fi
    sleep 0.1
  done
  disown -a # or bash would report each killed job
  kill_descendants "$$"
}

has_awaited_probe() {
  local running="$1"
  local pid
  for pid in "${AWAITED_PROBES[@]}"; do
    if is_listed "${pid}" "${running}"; then return 0; fi
  done
  return 1
}

# Each parent is stopped first, so that it cannot report its child's death as a result.
kill_descendants() {
  local parent="$1"
  local child children=''
  read -r children <"/proc/${parent}/task/${parent}/children" || true
  for child in ${children}; do
    kill -STOP "${child}" || continue
    kill_descendants "${child}"
    kill -KILL "${child}" || true
  done
} 2>/dev/null

remove_probe_files() {
  disown -a
  kill_descendants "$$"
  rm -rf -- "${SCRATCH:?}" ${COPY_DIR:+"${COPY_DIR}"}
}

# == watch/host.sh
# The checks of watch.sh on the local host: certificates, backups and service configuration.

# Prints the row of ENDPOINTS for this host's first address.
get_local_endpoint() {
  local row
  for row in "${ENDPOINTS[@]}"; do
    if [[ "${row%% *}" == "${HOST}" ]]; then
      printf '%s\n' "${row}"
      return
    fi
  done
}

# Prints the earliest expiry of the given certificates, in epoch seconds. Fails if any is unreadable.
get_earliest_expiry() {
  local file not_after month day clock year timestamp expiry earliest=''
  local -A months=([Jan]=1 [Feb]=2 [Mar]=3 [Apr]=4 [May]=5 [Jun]=6 [Jul]=7 [Aug]=8 [Sep]=9 [Oct]=10 [Nov]=11 [Dec]=12)
  for file in "$@"; do
    not_after=$(openssl x509 -noout -enddate -in "${file}" 2>/dev/null) || return
    # Converted to ISO 8601, because the date of uutils does not read openssl's format.
    read -r month day clock year _ <<<"${not_after#notAfter=}"
    printf -v timestamp '%s-%02d-%02dT%sZ' "${year}" "${months["${month}"]}" "${day#0}" "${clock}"
    expiry=$(date -u -d "${timestamp}" +%s) || return
    if [[ -z "${earliest}" ]] || ((expiry < earliest)); then
      earliest="${expiry}"
    fi
  done
  echo "${earliest}"
}

# Prints DATABASE:NODE for each promotion hold that a recovery on this host has not released.
list_hold_files() {
  local file
  for file in plan-recovery/holds/*:*; do
    if [[ -e "${file}" && "${file}" != *.new ]]; then printf '%s\n' "${file##*/}"; fi
  done
}

# Prints DATABASE:NODE for each new node that the scripts on this host have not opened to clients yet.
list_closed_nodes() {
  local file node
  for file in plan-recovery/closed/*; do
    if [[ ! -r "${file}" ]]; then continue; fi
    while read -r node; do echo "${file##*/}:${node}"; done <"${file}"
  done
}

set -euo pipefail
shopt -s inherit_errexit
umask 077
exec 3>&2
SELF=$(readlink -f -- "$0")
COPY_DIR=''
EVIDENCE_FILES=()
AWAITED_PROBES=()
declare -A OPTIONS=()
main "$@"
