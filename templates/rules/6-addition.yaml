title: What is deleted before the replaced host `c` gets the node n2 back?
file: plan-addition
function: jq_plan_addition
run: RULE | [first((.actions[] | select(.is_irreversible).action), "nothing")]
outcomePattern: 'action: "(\w+)", is_irreversible'
outcomes:
  nothing: [Deletes nothing, "Nothing is in the way, or n2 could not be added again"]
  withdraw:
    [
      Deletes the new n2,
      "The Control Plane cannot finish a half-added node, which has been closed to clients",
    ]
  remove: [Drops the old n2, "Its host is gone, or the operator has asked for that"]
usual:
  id: app
  state: available
  candidates: [a, c]
  up: [a, c]
  voters: [a, c]
  moves: []
  retired: []
  chosen_source: ""
  rebuilt: ""
  is_closing: true
  last_transition: 0
  request: { spec: { database_name: app, nodes: [{ name: n1, host_ids: [a] }] } }
  record:
    hosts:
      { c: { source_node: n1, nodes: [{ name: n1, host_ids: [a] }, { name: n2, host_ids: [c] }] } }
examples:
  n2 was dropped when `c` was removed: {}
  An attempt to add n2 has failed:
    {
      update: { kind: addition, outcome: failed },
      record: { hosts: { c: { is_being_added: true } } },
    }
  An attempt to add n2 is still running:
    {
      update: { kind: addition, outcome: running },
      record: { hosts: { c: { is_being_added: true } } },
    }
  An update has failed, and somebody else had put n2 back:
    { update: { kind: addition, outcome: failed } }
  The removal of `c` could not update this database:
    record: { lost_hosts: [c] }
    removal:
      {
        rebuilt: "",
        actions: [],
        request: { spec: { database_name: app, nodes: [{ name: n1, host_ids: [a] }] } },
      }
  The operator gives --rebuild for n2:
    { removal: { rebuilt: n2, actions: [], request: { spec: { database_name: app, nodes: [] } } } }
  The operator gives --rebuild for n2, but `c` is down:
    {
      candidates: [a],
      removal: { rebuilt: n2, actions: [], request: { spec: { database_name: app, nodes: [] } } },
    }
