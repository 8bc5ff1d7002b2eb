title: From which survivor is the lost node n3 copied again?
file: compare-progress
function: jq_compare_progress
run: |
  . as {$will_repair} | "n3" as $lost | [.received | to_entries[] | {node: .key, progress: {n3: .value}}]
  | RULE | [if .losses == null then "unknown" elif .losses == [] then "equal" else "behind" end, .source_node]
outcomePattern: "is_(unknown): true"
outcomes:
  equal: ["Copies from %s", "No survivor has missed a commit of n3"]
  behind:
    ["Copies from %s, and reports the missed commits", "That survivor has the most commits of n3"]
  unknown:
    ["Chooses neither, and reports that commits may be missing", "Either survivor may be behind"]
usual:
  will_repair: false
  received:
    n1: { lsn: 100, last_applied: "1000" }
    n2: { lsn: 100, last_applied: "1000" }
examples:
  n1 and n2 have received the same from n3: {}
  n2 has received a later commit: { received: { n2: { lsn: 200, last_applied: "1001" } } }
  n2 has a later position in the WAL, but the same last commit: { received: { n2: { lsn: 200 } } }
  n2 has a later position, and n1 does not know the time of its last commit:
    received: { n1: { last_applied: null }, n2: { lsn: 200 } }
  n2 does not say how much it has received: { received: { n2: { lsn: null } } }
