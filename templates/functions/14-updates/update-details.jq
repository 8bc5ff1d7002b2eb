# Builds the lines with which a dry run describes a database update. The input is the observed state of the
# database. $request is the body of the update, and $query is the query string of its URL.
include "closing-rule";
include "slot-names";

def describe_update($request; $query):
  [(select(.is_cancelling) | "! First cancels its running tasks, and marks it as failed in etcd, as --cancel-task asks"),
    "POST \(.api)/v1/databases/\(.id)\($query), which leaves it with: " + ([$request.spec
      | (.nodes[] | "\(.name) on \(.host_ids | join(" and "))" + if has_closing_rule then " (closed)" else "" end),
        (.services[]? | "service \(.service_id) on \(.host_ids | join(" and "))")] | join(", "))];

# Returns a line for the dry run, which says that the misnamed replication slots of $nodes will be renamed or
# dropped. Returns no line if the database's name causes no misnamed slots. See fix_misnamed_replication_slots.
def describe_slot_correction($nodes):
  [select($nodes != [] and (.request.spec.database_name | is_respelled_by_spock))
    | "! Renames or drops the replication slots of \($nodes | join(", ")) that the Control Plane has misnamed"];
