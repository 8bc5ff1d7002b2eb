# Reads what was observed of a database, and returns the lines that describe the update with a $request.
include "closing-rule";

def describe_update($request):
  [(select(.is_released) | "! First cancels its running tasks, and marks it as failed in etcd, as --release asks"),
    "POST \(.api)/v1/databases/\(.id), which leaves it with: " + ([$request.spec
      | (.nodes[] | "\(.name) on \(.host_ids | join(" and "))" + if has_closing_rule then " (closed)" else "" end),
        (.services[]? | "service \(.service_id) on \(.host_ids | join(" and "))")] | join(", "))];
