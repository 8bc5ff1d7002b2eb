# Reads the evidence about $database, and prints a line for each replica: its primary, itself, and the commits of both.
. as $evidence | $database[0].instances // [] | map(. + $evidence[.id] | select(.state | objects))
| group_by(.node_name)[]
| first(.[] | select(.state.is_primary)) as $primary | .[] | select(.state.is_primary | not)
| "\($primary.id) \(.id) \($primary.first_commits | tojson) \(.state.commits | tojson)"
