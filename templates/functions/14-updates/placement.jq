# Reads an API request, and returns the name and the hosts of each node and service in it. Used to recognize
# a repeated update: two requests count as the same if their placements are equal.
def placement: [.spec | .nodes, .services | .[]? | [.name // .service_id, (.host_ids | sort)]] | sort;
