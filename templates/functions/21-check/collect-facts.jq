# Builds the JSON object of facts about the cluster from which the restore plan is derived. describe_restore_plan_facts
# passes most facts as arguments, and the rest as JSON objects on standard input.
def lines: split("\n")[] | select(. != "");
# Converts a string of digits to a number, and any other string to null.
def number: [select(test("^[0-9]+$")) | tonumber][0];

[$hosts | lines | split(" ")] as $rows
| {$host, $bundle, $recovery, $boot, $uptime, $time, $addresses, $source, tokenWindow: $invalidate_tokens,
  progress: ($progress / " " | {state: .[0], latestRecovery: .[1]}),
  options: ([$options | lines | capture("^(?<key>[^ ]+) (?<value>.*)")] | from_entries),
  decisions: ($decisions / " " | map(. / "=" | {(.[0]): .[1]}) | add // {}),
  destroyedHosts: ($destroyed / ","),
  servers: [$rows[] | select(.[0] == "server") | {id: .[1], state: .[2], revision: (.[3] | number),
    voters: (.[4] / ","), reportsNoLeader: (.[5] == "no"), marks: .[6:]}],
  clients: [$rows[] | select(.[0] == "client") | {id: .[1], state: .[2]}],
  data: {digest: (if $digest == "" then null else $digest end), fileRevision: ($file_revision | number),
    isNewMachine: $is_new},
  backups: [$backups | lines | split("\t") | {revision: (.[0] | number), created: (.[1] | number), path: .[2]}],
  leaderSeenAt: ($leader_seen | number),
  backup: null, earlier: null, databases: null}
  + add
