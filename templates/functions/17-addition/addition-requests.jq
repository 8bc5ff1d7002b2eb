# Builds the API requests that add removed hosts back to a database. A copied node is added in two updates. The
# first creates it, closed to clients. The second opens it, and adds what had to wait:
#   services   a service cannot start while its node rejects its connections
#   replicas   opening the node restarts it on its usual port. If it had a replica by then, the Control Plane would
#              switch over to that replica for the restart
include "add-hosts";
include "closing";
include "closing-rule";
include "new-repositories";

# Returns the API request for the final state: $hosts have all of their nodes, replicas and services back, and the
# rest of the spec is unchanged.
def build_final_request($hosts):
  . as {$record, $chosen_source, $host, $now}
  | .request | add_hosts($hosts; $record; $chosen_source; $host) | assign_new_repositories($now);

# Returns the first API request on the way to the final request, $goal. It postpones two things. A node gets
# no replicas while it is closed to clients or has no backup. No service is added while any node is closed.
def build_first_update($goal):
  . as {$record, $is_closing} | .request.spec as $current | $goal
  | .spec.nodes |= map(.name as $name
    | if has("source_node") then
        if $is_closing then close_node($goal.spec) else open_node end
        | if $is_closing or .backup_config.repositories[0] then .host_ids |= .[:1] else . end
      elif has_closing_rule or (IN($record.copied[]?; $name) and IN($record.first_backups[]?; $name)) then
        .host_ids = ($current.nodes[] | select(.name == $name).host_ids)
      else . end)
  | if any(.spec.nodes[]; has_closing_rule) then .spec.services = $current.services else . end;

# Returns the API request that opens all nodes to clients, and gives $hosts their replicas and services.
def build_open_nodes_request($hosts):
  . as {$record, $chosen_source, $host}
  | .request | add_hosts($hosts; $record; $chosen_source; $host) | .spec.nodes[] |= open_node;
