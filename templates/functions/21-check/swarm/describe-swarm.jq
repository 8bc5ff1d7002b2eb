# Reads the Swarm's settings, and prints the facts about the Swarm for the restore plan. The settings and the stack
# file's digest are included only if phase 1 has to create an empty Swarm.
{orchestrator: ({$action, dockerRoot: $root, forceNewClusterOptions: ($options / " ")}
  + if $stack == "" then {} else {stackDigest: $stack, settings: .} end)}
