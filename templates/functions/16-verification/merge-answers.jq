# Reads the node metadata saved at the last backup, the facts about a database, and the instances' query results. Prints
# two objects. The first is the facts merged with those results. The second has the nodes' replication metadata and
# schemas, which are kept apart because they are large. Only compare_node_metadata_and_schemas needs them.
include "answers";

input as $saved_metadata | read_answers | [.instances[] | select(.state.is_primary)] as $primaries
| (.instances[] |= (.has_schema = (.schema != null) | del(.schema)
    | if .spock then .spock |= {subscriptions, slots, idle_slots, syncing} else . end)),
  {saved_metadata: ($saved_metadata // {}), metadata: INDEX($primaries[].spock | values; .node),
    schemas: [$primaries[] | {node} + (.schema | values)]}
