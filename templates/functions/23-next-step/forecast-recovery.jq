# Reads the state document, and prints the reports for a screen that has the effects of the whole recovery. $reports has
# those of the next script, and $records[0] has the database instances, as far as they are known.
#
# Once the operator has confirmed that screen, a later script is applied without a question if each of its effects is on
# the screen, or matches a pattern in the `covers` of a row. Any other effect, such as the deletion of a database, or a
# host that is not off after all, brings a question of its own.
include "natural-order";
include "orchestrator-steps";
include "assess-scripts";

def names: unique_names | join(", ");
def field: unique_names | join(",");
def row($subject; $effect; $text; $covers): {kind: "effect", $subject, $effect, $text, $covers};

. as $state | assess_scripts as $scripts | $records[0] as $records
| def awaits(roles): .id as $id | any($scripts[]; .target == $id and (.role | IN(roles)) and .is_needed and .is_pending);
  def can_join: .id as $id | .decision != "retire" and any($scripts[]; .target == $id and (.role | IN("join", "client-clear")));
  def is_reattached: is_named_by($state.run.options["--reattach"]);

  [.hosts[] | select(awaits("remove") and (is_reattached | not))] as $removals | ($removals | map(.id)) as $lost
| ($removals + [.hosts[] | select(.membership == "removed")] | map(select(can_join).id)) as $newcomers
| [.hosts[] | select(awaits("reattach") or is_reattached).id] as $returning
| ($records.instances // [] | group_by(.scope | natural_key) | map(map(.host) as $hosts
  | {scope: .[0].scope, $hosts, lost: ($hosts - ($hosts - $lost)), kept: ($hosts - $lost)})) as $nodes
| ($nodes | map(select(.lost != []))) as $victims
| ([$victims[].scope | split(":")[0]] + [$records.removed // {} | to_entries[] | select(.value.hosts[$newcomers[]]).key]
  | unique_names) as $updated

| def has_replicas: $nodes == [] or any($nodes[]; .hosts[1]);

  def etcd_rows: select(any($reports[]; .effect == "server-is-lost"))
    | row("etcd"; "lacks-changes"; "lacks any change that only the lost servers had"; []);

  def host_rows:
    ($removals[] | select(can_join | not) | row(.id; "retired"; "must stay off, and is removed for good, without a replacement"; [])),
    ($removals[] | select(can_join) | row(.id; "replaced"; "must stay off, and is removed for good"; [])),
    ($newcomers[] | row(.; "joins"; "joins as a new machine, which takes the place of the old one everywhere";
      ["\(.) \("cleared", join_effects($state.recovery_host), "replaces-node", "ready-for-copies", "set-up")",
        "databases uninterrupted"])),
    ($returning[] | row(.; "rejoins"; "then rejoins with its databases. Its old etcd data is set aside"; ["* keeps-instance:\(.)"])),
    row("hosts"; "restart"; "restart their Control Plane where needed, \(if $restarts_together
      then "the servers all at once, so the API is down" else "one server at a time" end). Postgres keeps running";
      ["* restarts", "* restarts-last", "* started"]);

  def node_rows: $victims[]
    | if .kept == [] then row(.scope; "dropped:\(.lost | field)"; "is DROPPED, with any rows not yet replicated from \(.lost | names)"; [])
      else row(.scope; "shrinks:\(.lost | field):\(.kept | field)";
        "loses its instance on \(.lost | names), with any commits that only that has, and keeps running on \(.kept | names)";
        ["\(.scope) promotes:*:\(.lost | field)"]) end;

  def database_rows:
    ($updated[] | row(.; "updated"; "is updated, which restarts Postgres where a setting needs it, as after an upgrade of the Control Plane";
      ["\(.) compared", "\(.):* kept:*"])),
    ($updated[] | select($newcomers != [])
      | row(.; "re-added"; "gets copies of its instances on the new machines, and new etcd passwords. If that update stalls, its primaries step down";
        ["\(.) \("re-added:*", "new-passwords", "new-members", "backed-up")", "\(.):* \("copied:*", "closed", "completed")"])),
    (select(has_replicas)
      | row("replicas"; "promoted"; "take over where a primary is missing, unless an absent instance may have newer commits. One that returns with commits of its own is set aside";
        ["* promotes-most-advanced", "* replica-rejoins:*"]),
        row("replicas"; "resume"; "then resume replication, which can leave commits of the old primary missing on some nodes. Verification reports those";
          ["* resumes-replication"])),
    row("databases"; "verified"; "are verified. No row changes unless you confirm a plan for it"; []);

  def irreversible_effects:
    ($reports | map(select(.kind == "irreversible"))[-1].text | values | select(. != "") | rtrimstr(".")),
    (select(has_replicas and all($reports[]; .effect // "" | test("promote") | not)) | "promoting a replica where that is needed"),
    (select($returning != []) | "rejoining, after which there is no rollback"),
    (select($lost != [] and all($reports[]; .effect | IN("replaced", "retired") | not))
      | "removing \($lost | names)",
        ($victims | select(. != []) | "dropping \(map("\(if .kept == [] then "" else "the instance of " end)\(.scope) on \(.lost | names)") | join(", "))"));

  # The restore plan calls a removal a later decision, which it is not on this screen.
  [$reports[] | select(.kind == "effect" and (.effect | IN("server-is-lost", "client-is-lost", "is-lost", "given-up") | not))] as $own
| def place: .subject | if . == "etcd" then [0] elif IN($state.hosts[].id) then [1, natural_key] elif IN("hosts", orchestrator_subject) then [2]
    elif IN("replicas", "databases") then [4] else [3, natural_key] end;
  # A row that the next script has reported too keeps that wording, so that the table shows it once.
  def keep_wording: . as $row | . + first(($own[] | select(.subject == $row.subject and .effect == $row.effect) | {text}), {});

  ($reports[] | select(.kind == "detail")),
  ($own + [etcd_rows, host_rows, node_rows, database_rows | keep_wording] | sort_by(place)[]),
  {kind: "irreversible", text: ([irreversible_effects] | if . == [] then "" else join("; ") + "." end)},
  (select($lost != []) | {kind: "removal", hosts: ($lost | join(","))})
