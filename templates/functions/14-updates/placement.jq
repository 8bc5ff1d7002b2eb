# Returns the hosts on which a request puts each node and service. Two requests with the same placement count as the
# same update.
def placement: [.spec | .nodes, .services | .[]? | [.name // .service_id, (.host_ids | sort)]] | sort;
