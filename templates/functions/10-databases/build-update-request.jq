# Builds a database update request that changes nothing. It combines the API's description ($database) with the spec in
# etcd (the input). The API's description alone is not enough, because it omits secrets and rounds sizes. For example,
# 8589934592 bytes become 8.6GB, which the API would reject or treat as a change.
def complete($stored):
  if type == "object" and ($stored | type) == "object" then
    ($stored | with_entries(select(.value | IN(null, "", 0) | not))) + .
    | with_entries(.key as $key | .value |= complete($stored[$key]))
  elif type == "array" and ($stored | type) == "array" then
    [range(length) as $i | .[$i] | complete($stored[$i])]
  elif type == "string" and ($stored | type) == "number" and endswith("B") then $stored | tostring
  else . end;

input as $stored | $database[0] | {tenant_id, spec: (.spec | complete($stored))}
# These fields only apply when a node or a service is created.
| del(.spec.nodes[].source_node, (.spec.services[]?.config | .init_token, .init_users))
# Fill in connect_as, the database user of a service. Control Plane 0.7 omitted it, but later versions require it.
| (.spec.services[]? | select(.connect_as == "").connect_as) = $user
