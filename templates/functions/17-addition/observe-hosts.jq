# Prints the facts about the hosts and the operator's options that are needed to plan adding hosts to databases.
# Each list argument has one item per line.
def lines: . / "\n" - [""];

{$api, $host, $now, candidates: ($candidates | lines), up: ($up | lines), voters: ($voters | lines),
  moves: ($moves | lines), retired: ($retired | lines | map(sub(".*/"; ""))),
  $accepts_any_name, $chosen_source, is_closing: ($writes_paused == "")}
