# Reads a baseline, the facts and the answers. Prints the facts with the answers, and then the input of compare_nodes.
include "answers";

input as $baseline | read_answers | [.instances[] | select(.state.is_primary)] as $primaries
| (.instances[] |= (.has_schema = (.schema != null) | del(.schema)
    | if .spock then .spock |= {subscriptions, slots, idle_slots, syncing} else . end)),
  {baseline: ($baseline // {}), profiles: INDEX($primaries[].spock | values; .node),
    schemas: [$primaries[] | {node} + (.schema | values)]}
