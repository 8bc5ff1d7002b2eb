# Builds the lines with which a dry run describes a database update. The input is the observed state of the
# database. $request is the body of the update, and $query is the query string of its URL.
include "closing-rule";
include "slot-names";

def describe_update($request; $query):
  [(select(.is_cancelling) | "! First cancels its running tasks, and marks it as failed in etcd, as --cancel-task asks"),
    "POST \(.api)/v1/databases/\(.id)\($query), which leaves it with: " + ([$request.spec
      | (.nodes[] | "\(.name) on \(.host_ids | join(" and "))" + if has_closing_rule then " (closed)" else "" end),
        (.services[]? | "service \(.service_id) on \(.host_ids | join(" and "))")] | join(", "))];

# Returns a dry run's line about correcting the replication slots of $nodes. The Control Plane misnames
# them if Spock shortens or alters the database's name in slot names. Otherwise returns no line.
# fix_misnamed_replication_slots makes the correction.
def describe_slot_correction($nodes):
  [select($nodes != [] and (.request.spec.database_name | is_respelled_by_spock))
    | "! Renames or drops the replication slots of \($nodes | join(", ")) that the Control Plane has misnamed"];
