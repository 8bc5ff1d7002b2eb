# Merges the instances' query results into the facts that verification has about a database. Reads the node metadata
# saved at the last backup, the facts, and the results. Prints the merged facts, and then a second object with the
# nodes' replication metadata and schemas. Those are large, and only compare_node_metadata_and_schemas needs them.
include "answers";

input as $saved_metadata | merge_query_results | [.instances[] | select(.state.is_primary)] as $primaries
| (.instances[] |= (.has_schema = (.schema != null) | del(.schema)
    | if .spock then .spock |= {subscriptions, slots, idle_slots, syncing} else . end)),
  {saved_metadata: ($saved_metadata // {}), metadata: INDEX($primaries[].spock | values; .node),
    schemas: [$primaries[] | {node} + (.schema | values)]}
