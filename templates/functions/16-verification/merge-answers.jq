# Reads a baseline, the facts about a database, and the instances' query results. Prints two objects: the facts merged
# with those results, and the bulky node profiles and schemas, which are the input of compare_nodes.
include "answers";

input as $baseline | read_answers | [.instances[] | select(.state.is_primary)] as $primaries
| (.instances[] |= (.has_schema = (.schema != null) | del(.schema)
    | if .spock then .spock |= {subscriptions, slots, idle_slots, syncing} else . end)),
  {baseline: ($baseline // {}), profiles: INDEX($primaries[].spock | values; .node),
    schemas: [$primaries[] | {node} + (.schema | values)]}
