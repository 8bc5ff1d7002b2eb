# Reads the state document at the end of a run. Prints the exit status, the object for --json, and then the lines of the
# summary. $ending has the fields that the last action has chosen, and $reports the lines of JSON from the scripts.
include "natural-order";
include "node-table";

def lines: [split("\n")[] | select(. != "")];
def shorten: (.[:8] | join(", ")) + if length > 8 then " and \(length - 8) more" else "" end;

. as $state | [$reports | lines[] | fromjson?] as $entries
| def reported($kind): [$entries[] | select(.kind == $kind)];
  def names($kind): [reported($kind)[].names / "," | .[]] - [""] | unique_names;
  def reminders: "Reminder: \(reported("reminder") | map(.text) | unique_names[])";
  (.run.options | .["--status"] // .["--json"]) as $is_status

# Status 0 says that nothing is left to do on this host. That is not so while a database awaits the operator's decision
# on the recovery host, or while this server lacks its timers, even if the next step is on another host.
| [select($ending.status == "0")
    | (select(.host == .recovery_host).incident.undecided | select(. != []) | "your decision on \(join(", "))")
      // (.hosts[] | select(.id == $state.host and .lacks_timers) | "setting up \(.id)")] as $work_here
| ([.run.postponed | values | "the databases lack instances"] + $left + $work_here) as $all_left

| (if $work_here == [] then $ending.status else 3 end),
  ({format: "recover/1", plan: $ending.plan, host, recovery_host, state: $ending.state, text: $ending.text,
    done: ($finished | lines), left: $all_left,
    next: ($ending | if .script == "" then null else {script, host, address} end),
    databases: reported("databases")[-1].statuses,
    repairs: (if .cluster.api == "up" then .repairs else {} end),
    incident: {id: .incident.id, stage: (if .cluster.etcd == "read" then .incident.stage else null end)},
    hosts: (.hosts | map({id, membership, decision})), nodes, findings} | tojson),
  ($completed | lines | select(. != []) | "Done: \(join(", "))"),
  # remote.sh goes on to the next host by itself, and prints the table of nodes whenever that has changed.
  if $ending.is_brief == "yes" then reminders else
    (names("dropped") | select(. != []) | "Dropped: \(shorten)"),
    # The Control Plane continues an update even after the script that sent it has stopped.
    (names("dropping") - names("dropped") | select(. != []) | "Possibly dropped, by an unfinished update: \(shorten)"),
    (.nodes | format_node_table),
    (select(.cluster.api == "up")
      | "Cluster: the API is up\([reported("cluster")[-1].text | values | "; \(.)"][0] // "")",
        "Databases: \(reported("databases")[-1].text // (select($is_status | not) | "not verified by this run"))",
        reminders),
    (select($is_status | not) | $all_left | select(. != []) | "Left to do: \(join("; "))"),
    $ending.text
  end
