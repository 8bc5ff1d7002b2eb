# Returns the hosts on which an API request puts each node and service. Two requests with the same result count as
# the same update.
def placement: [.spec | .nodes, .services | .[]? | [.name // .service_id, (.host_ids | sort)]] | sort;
