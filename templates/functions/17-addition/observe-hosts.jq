# Prints what an addition needs to know about the hosts and the options. Each list argument has one item per line.
def lines: . / "\n" - [""];

{$api, $host, $now, candidates: ($candidates | lines), up: ($up | lines), voters: ($voters | lines),
  moves: ($moves | lines), retired: ($retired | lines | map(sub(".*/"; ""))),
  $accepts_any_name, $chosen_source, is_closing: ($writes_paused == "")}
