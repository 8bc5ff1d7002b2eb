# Helpers for planning how removed hosts are added back to a database. Their input is the output of
# write_addition_facts. The input's field `record` comes from etcd. It lists each removed host's nodes and
# services, and the progress of adding them back.
include "closing-rule";
include "slot-names";

# The removed hosts whose entry in etcd meets the condition.
def recorded_hosts(condition): .record.hosts | with_entries(select(.value | condition)) | keys;

# The hosts that have a node or a service in the spec.
def placed_hosts: [.spec | .nodes, .services | .[]?.host_ids[]];
# The newly copied nodes that are not recorded as complete yet.
def copied_nodes: .record.copied as $copied | [.request.spec.nodes[].name | select(IN($copied[]?))];
def closed_nodes: .record as $record | .request | list_closed_nodes($record);

# Whether --open-node names each of the $nodes. should_open_unchecked applies the same test.
def is_unchecked($nodes): $nodes != [] and $nodes - (.unchecked // []) == [];

# The removed hosts that have joined the cluster again, and have not got any of their instances back yet.
def returned_hosts:
  .candidates as $candidates | recorded_hosts(.is_postponed | not) | map(select(IN($candidates[])));

# The hosts that are up, and are still waiting for replicas or services. The update that opens the new nodes to
# clients also adds those replicas and services.
def postponed_hosts: .up as $up | recorded_hosts(.is_postponed) | map(select(IN($up[])));

# The hosts that still have instances from a failed attempt to add them back. Those instances must be deleted before
# the next attempt. The Control Plane cannot finish a half-added node, and might not copy its data again.
def half_added_hosts:
  if .update | .kind == "withdrawal" or (.kind == "addition" and .outcome == "failed")
  then recorded_hosts(.is_being_added) else [] end;

# Returns the hosts that must rejoin before any lost node can be added back. Usually there are none. The
# exception is a database whose name is not valid in a slot name. Older Control Planes can add nodes to such
# a database only while it has a single node. So all lost nodes must be added together, in one update.
def awaited_hosts:
  .request.spec as $spec | half_added_hosts as $half_added
  | def has_lost_node($host): any(.nodes[]?; IN(.host_ids[]; $host) and (IN(.name; $spec.nodes[].name) | not));
  if returned_hosts == [] or .accepts_any_name or ($spec.database_name | is_valid_in_slot_name) then []
  else [.record.hosts | to_entries[] | .key as $host
    | select(IN($host; $half_added[]) or (.value | has_lost_node($host))).key] - returned_hosts - .retired end;

# The removed hosts that can be added back to the database now.
def hosts_to_add: if awaited_hosts == [] then returned_hosts else [] end;

# The hosts' address changes that are not in the database's configuration yet.
def new_address_changes: .moves - (.record.moved // []);
# Whether any of those address changes affects a host with an instance of this database.
def has_moved_instances:
  (new_address_changes | map(split(" ")[0])) as $moved | any(.request.spec.nodes[].host_ids[]; IN($moved[]));
# Whether the update needs force_update to rewrite Patroni's configuration. The safer way, in
# mark_patroni_configs_outdated, fails if an instance has a new address or a task is running.
def needs_forced_update: has_moved_instances or .state == "modifying";
# Whether Patroni's configuration lacks an etcd member, or has a host's old address.
def has_outdated_etcd_members:
  .is_patroni_outdated or (.record.voters and .voters - .record.voters != []) or new_address_changes != [];
# Whether the database has failed for reasons of its own, and the operator has not asked to update it. Another
# update would apply the same faulty spec again, which a newer list of etcd members does not justify.
def is_failed_bystander:
  .state == "failed" and (.record.update or .is_patroni_outdated or has_moved_instances | not);
# Whether the database needs an update, either to get hosts back or to learn the current etcd members.
def needs_addition: hosts_to_add != [] or (has_outdated_etcd_members and (is_failed_bystander | not));

# Whether a node is still closed to clients, or a host is still waiting for its replicas or services.
def needs_opening: closed_nodes + postponed_hosts != [];

# Whether the new, closed nodes still have to be verified. False once the update that opens them has been
# sent. The nodes have passed verification by then, and would look unhealthy if checked during that update.
def needs_verification: closed_nodes != [] and .record.update.kind != "opening";

# Whether the API request $request would add a replica to a new node that has no backup yet. Control Plane 0.10
# backs up a node only if the instance with the lowest id is the primary. The new replica might get the lowest id,
# so the backup must come first.
def must_back_up_before($request):
  .record.first_backups as $nodes | .request.spec.nodes as $current
  | any($request.spec.nodes[]; . as $node
    | any($current[]; .name == $node.name and IN(.name; $nodes[]?) and $node.host_ids - .host_ids != []));
