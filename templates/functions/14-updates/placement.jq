# Where a request puts the nodes and the services. Two requests with the same placement count as the same update.
def placement: [.spec | .nodes, .services | .[]? | [.name // .service_id, (.host_ids | sort)]] | sort;
