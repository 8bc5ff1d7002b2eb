# Lists the effects of a restore plan on the etcd data, each host and each database node. An effect has a subject
# (what it affects), a kind, and further fields that depend on the kind.
include "promotion-rule";
include "orchestrator-plan";
include "forecast-nodes";

# Says which data etcd is restored from, and whether that sets newer data on this host aside.
def data_effects:
  restore_source as $source | own_revision as $revision
  | ({subject: "etcd"}
    + if $source == "restored" then {kind: "already-restored"} + (.earlier.restored | {file: .source, revision})
      elif $source != "own" then {kind: "from-\($source)"} + (.backup | {file, revision})
      elif $revision != null then {kind: "from-own-data", $revision}
      elif own.state == "running" then {kind: "from-unread-data"}
      else {kind: "from-doubtful-data"} end),
  (select($source == "backup" and ($revision // 0) > .backup.revision)
    | {subject: .host, kind: "has-newer-data", $revision});

# Says how old the restored etcd data is.
def age_effect:
  (if restore_source | IN("backup", "freshest") then .backup.created else .databases.writtenAt end) as $written
  | {subject: "etcd", kind: "data-age", seconds: (if $written == null then null else .time - $written end)};

# Says what the restore will do to each database node.
def node_effects($promotion; $destroyed):
  . as $facts
  | (survivors + running_clients + [select(.data.isNewMachine | not).host]) as $running
  | if .databases == null then {subject: "databases", kind: ("are-unknown", "may-be-promoted")}
    else .databases.nodes[] | forecast_node($facts; $promotion; $running; $destroyed) end;

# Lists all effects of the restore: on the etcd data, the other servers, the nodes and the client hosts.
def effects($promotion):
  (.destroyedHosts + (.decisions | keys)) as $destroyed | survivors as $survivors
  | data_effects,
    (other_servers.id as $id | {subject: $id, kind: (if IN($id; $survivors[]) then "rejoins-later"
      elif IN($id; $destroyed[]) then "server-is-lost" else "stays-off" end)}),
    age_effect, node_effects($promotion; $destroyed), orchestrator_effects,
    (.clients[].id as $id | {subject: $id, kind: (if IN($id; $destroyed[]) then "client-is-lost"
      else client_restart_kind end)});
