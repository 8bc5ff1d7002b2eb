# Helpers for planning how removed hosts are added back to a database. Their input is the output of
# observe_addition, in which `record` is the etcd key that lists what the removed hosts had, and how far adding them
# back has got.
include "closing-rule";
include "slot-names";

def recorded_hosts(condition): .record.hosts | with_entries(select(.value | condition)) | keys;
def placed_hosts: [.spec | .nodes, .services | .[]?.host_ids[]];
def copied_nodes: .record.copied as $copied | [.request.spec.nodes[].name | select(IN($copied[]?))];
def closed_nodes: .record as $record | .request | list_closed_nodes($record);

# Whether --open-node names each of the $nodes. should_open_unchecked applies the same test.
def is_unchecked($nodes): $nodes != [] and $nodes - (.unchecked // []) == [];

# The removed hosts that have joined the cluster again, and have not got any of their instances back yet.
def returned_hosts:
  .candidates as $candidates | recorded_hosts(.is_postponed | not) | map(select(IN($candidates[])));

# The hosts that are up, and are still waiting for replicas or services. They get those in the update that opens
# the new nodes to clients.
def postponed_hosts: .up as $up | recorded_hosts(.is_postponed) | map(select(IN($up[])));

# The hosts on which a failed attempt to add them back has left instances. Those must be deleted before another
# attempt, because the Control Plane cannot finish a half-added node, and might not copy its data again.
def half_added_hosts:
  if .update | .kind == "withdrawal" or (.kind == "addition" and .outcome == "failed")
  then recorded_hosts(.is_being_added) else [] end;

# Returns the hosts that still have to rejoin before any lost node can be added back. The list is empty unless the
# database's name is not valid in a replication slot name. With such a name, older Control Planes can add nodes
# only while the database has a single node, so all lost nodes have to be added in one update.
def awaited_hosts:
  .request.spec as $spec | half_added_hosts as $half_added
  | def has_lost_node($host): any(.nodes[]?; IN(.host_ids[]; $host) and (IN(.name; $spec.nodes[].name) | not));
  if returned_hosts == [] or .accepts_any_name or ($spec.database_name | is_valid_in_slot_name) then []
  else [.record.hosts | to_entries[] | .key as $host
    | select(IN($host; $half_added[]) or (.value | has_lost_node($host))).key] - returned_hosts - .retired end;

def hosts_to_add: if awaited_hosts == [] then returned_hosts else [] end;
def new_moves: .moves - (.record.moved // []);
def has_moved_instances:
  (new_moves | map(split(" ")[0])) as $moved | any(.request.spec.nodes[].host_ids[]; IN($moved[]));
def needs_forced_update: has_moved_instances or .state == "modifying";
def has_outdated_etcd_members:
  .is_patroni_outdated or (.record.voters and .voters - .record.voters != []) or new_moves != [];
def needs_addition: hosts_to_add != [] or has_outdated_etcd_members;
def needs_opening: closed_nodes + postponed_hosts != [];

# Whether the new nodes, which are closed to clients, still have to be verified. They are not verified again once
# the update that opens them has been sent: they have already passed, and the database does not look healthy until
# that update has succeeded.
def needs_verification: closed_nodes != [] and .record.update.kind != "opening";

# Whether a $request would give a replica to a new node that has no backup yet. The backup has to be taken first.
# Control Plane 0.10 backs up a node only if the instance whose id sorts first is the primary, and the new
# replica's id might sort first.
def lacks_backup_for($request):
  .record.first_backups as $nodes | .request.spec.nodes as $current
  | any($request.spec.nodes[]; . as $node
    | any($current[]; .name == $node.name and IN(.name; $nodes[]?) and $node.host_ids - .host_ids != []));
