# Defines the actions that add hosts back to a database. Each function takes the database's current state, and
# returns an object that describes one action:
#   action, text, details   the action's name, and the lines that the operator is shown
#   kind, request           the database update that the action sends, if any
#   record_before           the progress to save in etcd before the update. It lists the removed hosts, and the
#                           nodes that are being copied, are closed to clients, or lack a first backup
#   record                  the progress to save once the action has finished
include "addition-facts";
include "addition-requests";
include "closing-rule";
include "natural-order";
include "placement";
include "remove-hosts";
include "update-details";

# Joins a list of names with commas.
def names: join(", ");

# Describes in words the nodes, replicas and services that a request puts on $hosts.
def describe_nodes_and_services($hosts):
  [.spec | .nodes[], .services[]? | select(IN(.host_ids[]; $hosts[]))
    | if .service_id then "service \(.service_id)"
      elif has("source_node") then "node \(.name), copied from \(.source_node)"
        + if .backup_config.repositories[0] then ", with a new backup repository" else "" end
      elif .host_ids - $hosts == [] then "node \(.name), which an earlier run has begun"
      else "a replica of \(.name)" end];

# Lists the MCP services on $hosts, which will have lost their tokens and users. An MCP server keeps those on
# the disk of its host, and the API accepts initial values only for a new service.
def list_services_losing_tokens($hosts):
  [.spec.services[]? | select(.service_type == "mcp") | "\(.service_id) on \(.host_ids[] | select(IN($hosts[])))"];

# Adds the new nodes of the API request $request to the progress record, which is saved in etcd. That record has
# three lists of nodes: copied, closed to clients, and waiting for a first backup.
def record_new_nodes($request):
  $request.spec.nodes as $nodes | ($nodes | map(select(.source_node))) as $new
  | def earlier: (. // []) - [$new[].name] | map(select(IN($nodes[].name)));
  .copied |= earlier + [$new[].name]
  | .closed |= (earlier + [$nodes[] | select(has_closing_rule).name] | unique_names)
  | .first_backups |= earlier + [$new[] | select(.backup_config.repositories[0]).name];

# True if an earlier run has already sent this database update, so that this run only has to wait for it.
# The bash function find_update_to_resume makes the same test.
def is_sent($kind; $request):
  .record.update.kind == $kind and (.update.outcome | IN("running", "completed"))
  and (.request | placement) == ($request | placement);

# Returns the lines that describe a database update to the operator. If an earlier run has already sent the
# update, they only say that the script will wait for it.
def describe_update_step($kind; $request; $preparations):
  if is_sent($kind; $request) then ["Waits for the update that an earlier run has sent"]
  else $preparations + describe_update($request; "") end;

# Returns the lines that tell the operator how Spock's catalogs and etcd are edited before a database
# update. The edits are made by prepare_copy_source_nodes and mark_patroni_configs_outdated.
def describe_preparations($copies):
  [($copies | select(. != []) | "Edits Spock's catalogs: adds each node's instances to its own connection string, and leaves out the "
      + "generated columns of \(map(.source) | unique_names | names) during the copy"),
    if needs_forced_update then
      "Uses force_update, which changes Patroni's etcd passwords. If it stalls, the primaries step down"
    else "Flags Patroni's configuration as outdated in etcd, bypassing the API. Falls back on force_update" end];

# Plans the update that removes instances from the database, so that they can be rebuilt. If the operator has
# taken the lost hosts out with an update of their own, only the record of those hosts is left to delete.
def removal:
  if .removal then {action: "remove", is_irreversible: true, text: .removal.title, request: .removal.request,
    details: [.removal.actions[] | .details[]? // .text]}
  else {action: "settle", text: "Record that database \(.id) has no lost instance on \(.record.lost_hosts | names) any more"}
  end + {record: (.record | del(.update, .lost_hosts))};

# Plans the update that deletes the instances of a failed attempt to add hosts back.
def withdrawal:
  half_added_hosts as $hosts | (.request | remove_hosts($hosts; "")) as $request
  | {action: "withdraw", is_irreversible: true, text: "Delete what the failed attempt has added on \($hosts | names)",
    kind: "withdrawal", $request, withdrawn: $hosts, details: describe_update_step("withdrawal"; $request; []),
    record: (.record | del(.update))};

# Plans the update that adds hosts back to the database. The progress record in etcd can flag each host as:
#   is_postponed     the host's replicas or services must wait until the new nodes are opened to clients
#   is_being_added   the host must be removed again if the update fails. A host that is already in the spec
#                    never gets this flag, because somebody else may have put it back
def addition:
  . as {$id, $voters, $moves} | hosts_to_add as $hosts | build_final_request($hosts) as $goal
  | build_first_update($goal) as $request | ($request | describe_nodes_and_services($hosts)) as $parts
  | [$request.spec.nodes[] | select(has("source_node")) | {name, source: .source_node}] as $copies
  | ($hosts - (.request | placed_hosts)) as $absent
  | ([$goal, $request | .spec | [(.nodes | map(.host_ids)), .services // []]]
    | if .[0] == .[1] then $hosts else [] end) as $complete
  | (.record | .hosts[$absent[]].is_being_added = true | record_new_nodes($request)) as $record_before
  | {action: "add", kind: "addition", is_forced: needs_forced_update, $request, $hosts, $record_before,
    is_sent: is_sent("addition"; $request),
    text: (if $parts == [] then "Update the etcd members in the Patroni configuration of database \($id)"
      else "Add \($hosts | names) to database \($id): \($parts | join("; "))" end),
    $copies, details: describe_update_step("addition"; $request; describe_preparations($copies)),
    kept_ports: [$request.spec | .port as $inherited | .nodes[]
      | select(has_closing_rule and (.port // $inherited // 0) > 0).name],
    has_moved_instances: has_moved_instances,
    unfinished_hosts: (if $absent != $hosts and .state == "failed" then $hosts else [] end),
    reset_services: ($request | list_services_losing_tokens($complete)),
    record: ($record_before | .hosts[$hosts[]] |= del(.is_being_added) + {is_postponed: true}
      | del(.update, .hosts[$complete[]]) | .voters = $voters | .moved = $moves)};

# Plans the step that gives the copied nodes what the Control Plane does not copy, such as replication sets.
def completion: copied_nodes as $nodes | {action: "complete", $nodes, is_unchecked: is_unchecked($nodes),
  details: (describe_slot_correction($nodes) + ["Lets the source node replicate generated columns again"]),
  text: (if is_unchecked($nodes) then "Leave the data of \($nodes | names) as it was copied, as --open-node asks"
    else "Give \($nodes | names) its replication sets, sequences, views and settings, and make its rows match the node that it was copied from" end)};

# Plans the step that verifies the new nodes while they are still closed to clients.
def verification: closed_nodes as $nodes | {action: "verify", $nodes, is_unchecked: is_unchecked($nodes),
  details: [select(.unchecked[0] and (is_unchecked($nodes) | not))
    | "! --open-node does not name \($nodes - .unchecked | names), so every new node is still checked"],
  text: (if is_unchecked($nodes) then "Leave \($nodes | names) unverified, as --open-node asks"
    else "Verify that \($nodes | names) replicates in both directions" end)};

# Plans the step that records the copied nodes as complete in etcd.
def acceptance: copied_nodes as $nodes | {action: "accept", $nodes, record: (.record | del(.copied)),
  text: (if $nodes == [] then "Delete the record of the copied node \(.record.copied | names), which has been lost again"
    elif is_unchecked($nodes) then "Record that the rows of \($nodes | names) still have to be compared"
    else "Record \($nodes | names) as complete" end)};

# Plans the update that opens the new nodes to clients, and adds the remaining replicas and services.
def opening:
  closed_nodes as $nodes | postponed_hosts as $hosts | build_open_nodes_request($hosts) as $request
  | {action: "open", kind: "opening", $request, $nodes, $hosts, record_before: (.record | .closed = $nodes),
    text: ([($nodes | select(. != []) | "Open \(names) to clients"),
      ($hosts | select(. != []) | "Give \(names) the remaining replicas and services")] | join(". ")),
    details: describe_update_step("opening"; $request; []),
    reset_services: ($request | list_services_losing_tokens($hosts)),
    record: (.record | del(.closed, .update, .hosts[$hosts[]]))};

# Plans the step that deletes etcd's list of closed nodes. Used when those nodes have been lost again.
def forgetting: {action: "forget", text: "Delete the record of the closed node \(.record.closed | names), which has been lost again",
  record: (.record | del(.closed, (select(.update.kind == "opening") | .update)))};

# Plans the step that takes the first backups of the new nodes.
def backup: {action: "back-up", text: "Take the first backups of \(.record.first_backups | names)",
  record: (.record | del(.first_backups, .backup_tasks))};
