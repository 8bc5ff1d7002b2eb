# Reads the commit records that pg_waldump has printed, and lists the commits on other Spock nodes of which they
# are copies, as {NODE_ID: [TIME]}. A record of any other form is listed under "unknown". No node has that ID, so
# its original is never found.
[inputs
  | [capture(" desc: COMMIT .*; origin: node (?<node>[0-9]+), lsn [^,]+, at (?<time>[-0-9]+ [:.0-9]+) UTC$")][0]
    // {node: "unknown", time: .}]
| group_by(.node) | map({key: .[0].node, value: map(.time)}) | from_entries
