# Reads the state document, and prints the fields of the next step for bash, separated by semicolons.
include "next-step";

next_step
| [.action, ([.script | values | .path, .role, .host, .target] | join(" ")), .script.is_pending,
  .position, .is_blocked, (.skipped | join(" ")), .left]
| map(tostring) | join(";")
