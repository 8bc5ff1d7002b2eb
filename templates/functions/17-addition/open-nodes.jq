# Opens every node of a request.
include "closing";

.spec.nodes[] |= open_node
