# Adds $hosts to a request wherever the removal $record had them. A node that has no other host is copied from the
# $chosen node, or else from the most complete survivor.
def add_host($host; $saved; key):
  reduce ($saved[]? | select(IN(.host_ids[]; $host))) as $item (.;
    if any(.[]?; key == ($item | key)) then
      map(if key == ($item | key) then .host_ids |= . + ([$host] - .) else . end)
    else . + [$item | .host_ids = [$host]] end);

def add_hosts($hosts; $record; $chosen; $here):
  [.spec.nodes[].name] as $existing | [select(all(.spec.nodes[].host_ids[]; . != $here)) | $here] as $preferred
  | [$hosts[] | {host: .} + $record.hosts[.]] as $entries
  | reduce $entries[] as {$host, $nodes, $services} (.;
    .spec.nodes |= add_host($host; $nodes; .name) | .spec.services |= add_host($host; $services; .service_id))
  | [.spec.nodes[].name] as $nodes | ($nodes - $existing) as $new
  # Hosts that were removed at different times may name different survivors.
  | ([$entries[].source_node | select(. == null or IN($existing[]))] | unique) as $recorded
  | (if $chosen != "" then $chosen elif $existing[1] == null then $existing[0]
    elif $recorded[1] == null then $recorded[0] else null end) as $source
  | (.spec.nodes[] | select(IN(.name; $new[]))) |= (.source_node = $source | del(.restore_config)
    # The first host becomes the primary, as before. But queries are slow unless some instance is $here.
    | .name as $name | ($preferred + first($entries[].nodes[]? | select(.name == $name).host_ids)) as $order
    | .host_ids |= sort_by(. as $host | $order | index([$host])))
  # A new node would inherit this setting and start from an old backup.
  | if $new != [] then del(.spec.restore_config) else . end
  | reduce ($entries[].services[]? | select(.database_connection.target_nodes)) as $service (.;
    (.spec.services[]? | select(.service_id == $service.service_id).database_connection.target_nodes) |= (
      (. // []) as $current | $service.database_connection.target_nodes as $saved
      | $current + ($saved - $current | map(select(IN($new[], $record.closed[]?))))
      # The list is an order of preference. One that somebody has rearranged since the removal stays as it is.
      | if $current == $saved - ($saved - $current) then $saved - ($saved - .) else . end
      | map(select(IN($nodes[])))));
