title: What happens to a database when the host `c` is removed?
file: plan-removal
function: jq_plan_removal
run: |
  .request.spec = {database_name: "app", nodes: [.nodes | to_entries[] | select(.value) | {name: .key, host_ids: .value}]}
  | RULE | [([.actions[].action] | join(" ")), (.dropped | join(", ") | if . == "" then "no node" else . end)]
outcomePattern: 'action: "(\w+)"'
outcomes:
  repair remove:
    [
      "Has the survivors compared, and drops %s",
      "One survivor may have commits of the lost host that another lacks",
    ]
  accept remove:
    [
      "Drops %s without comparing rows",
      "There is nothing to compare, or the operator accepts the differences",
    ]
  dump repair remove:
    [
      "Dumps %s, has the survivors compared, and drops it",
      "The node may have rows that no other has",
    ]
usual:
  id: app
  hosts: [c]
  rebuilt: ""
  nodes: { n1: [a], n2: [b], n3: [c] }
examples:
  n3 is only on `c`: {}
  n3 has a replica on another host: { nodes: { n3: [c, a] } }
  n3 is only on `c`, and n1 is the only other node: { nodes: { n2: null } }
  n3 is only on `c`, and the operator gives --accept-divergence: { accepts_divergence: true }
  No host is lost, and the operator gives --rebuild for n2: { hosts: [], rebuilt: n2 }
