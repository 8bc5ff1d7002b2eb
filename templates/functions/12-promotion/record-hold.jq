# Reads a database node, and builds the record of its hold. $hosts lists the hosts that may count as fenced.
($hosts / ",") as $hosts
| if .is_paused or .was_paused then {fenced: [], was_paused: true}
  elif .leader == "plan-recovery-hold" then {fenced: (.fenced - (.fenced - $hosts))}
  else {fenced: $hosts} end
