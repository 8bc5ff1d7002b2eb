# What follows from the observation of a database: see observe_addition.
include "closing-rule";
include "slot-names";

def recorded_hosts(condition): .record.hosts | with_entries(select(.value | condition)) | keys;
def placed_hosts: [.spec | .nodes, .services | .[]?.host_ids[]];
def copied_nodes: .record.copied as $copied | [.request.spec.nodes[].name | select(IN($copied[]?))];
def closed_nodes: .record as $record | .request | list_closed_nodes($record);

# The hosts that have joined again, and have got nothing back yet.
def returned_hosts:
  .candidates as $candidates | recorded_hosts(.is_postponed | not) | map(select(IN($candidates[])));

# The hosts that are up, and are waiting for the opening.
def postponed_hosts: .up as $up | recorded_hosts(.is_postponed) | map(select(IN($up[])));

# The Control Plane cannot finish a node whose addition has failed, and may not repeat its copy.
def half_added_hosts:
  if .update | .kind == "withdrawal" or (.kind == "addition" and .outcome == "failed")
  then recorded_hosts(.is_being_added) else [] end;

# With a name that the Control Plane cannot put into a slot's, all lost nodes have to be added at once: see
# jq_list_obstacles. These are the hosts that this has to wait for.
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

# An opening that has been sent was verified before, and keeps the database from looking healthy until it has
# succeeded.
def needs_verification: closed_nodes != [] and .record.update.kind != "opening";

# Control Plane 0.10 refuses to back up a node unless the instance whose id sorts first is its primary. So a
# node gets its first backup before a $request gives it a replica.
def lacks_backup_for($request):
  .record.first_backups as $nodes | .request.spec.nodes as $current
  | any($request.spec.nodes[]; . as $node
    | any($current[]; .name == $node.name and IN(.name; $nodes[]?) and $node.host_ids - .host_ids != []));
