# Edits a database's update request to put $hosts back into the nodes and services that they had before their
# removal. $record, from etcd, lists what each removed host had.
# A node that no longer exists is copied from the node $chosen, if the operator has chosen one. The default is the
# surviving node that had the most commits when the host was removed.
def add_host($host; $saved; key):
  reduce ($saved[]? | select(IN(.host_ids[]; $host))) as $item (.;
    if any(.[]?; key == ($item | key)) then
      map(if key == ($item | key) then .host_ids |= . + ([$host] - .) else . end)
    else . + [$item | .host_ids = [$host]] end);

# Puts $hosts back into the request's nodes and services. $here is the host that runs this script.
def add_hosts($hosts; $record; $chosen; $here):
  [.spec.nodes[].name] as $existing | [select(all(.spec.nodes[].host_ids[]; . != $here)) | $here] as $preferred
  | [$hosts[] | {host: .} + $record.hosts[.]] as $entries
  | reduce $entries[] as {$host, $nodes, $services} (.;
    .spec.nodes |= add_host($host; $nodes; .name) | .spec.services |= add_host($host; $services; .service_id))
  | [.spec.nodes[].name] as $nodes | ($nodes - $existing) as $new
  # Choose the source node for the new copies. $record suggests one for each removed host. Hosts that
  # were removed at different times may get different suggestions. The operator must then use --source-node.
  | ([$entries[].source_node | select(. == null or IN($existing[]))] | unique) as $recorded
  | (if $chosen != "" then $chosen elif $existing[1] == null then $existing[0]
    elif $recorded[1] == null then $recorded[0] else null end) as $source
  | (.spec.nodes[] | select(IN(.name; $new[]))) |= (.source_node = $source | del(.restore_config)
    # Put the node's hosts back in their old order, because the first host gets the primary. But if the
    # database has no instance on this host, put this host first. The scripts' queries are slow without a
    # local instance.
    | .name as $name | ($preferred + first($entries[].nodes[]? | select(.name == $name).host_ids)) as $order
    | .host_ids |= sort_by(. as $host | $order | index([$host])))
  # Delete restore_config, or else a new node would be restored from an old backup instead of being copied.
  | if $new != [] then del(.spec.restore_config) else . end
  | reduce ($entries[].services[]? | select(.database_connection.target_nodes)) as $service (.;
    (.spec.services[]? | select(.service_id == $service.service_id).database_connection.target_nodes) |= (
      (. // []) as $current | $service.database_connection.target_nodes as $saved
      | $current + ($saved - $current | map(select(IN($new[], $record.closed[]?))))
      # The target nodes of a service are in order of preference. Their old order is restored, unless somebody
      # has changed the list since the removal.
      | if $current == $saved - ($saved - $current) then $saved - ($saved - .) else . end
      | map(select(IN($nodes[])))));
