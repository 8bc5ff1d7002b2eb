# Prints what the restore plan needs to know about the Swarm. If phase 1 has to create an empty Swarm, that
# includes the digest of the stack file ($stack) and the Swarm's settings (the input).
{orchestrator: ({$action, dockerRoot: $root, forceNewClusterOptions: ($options / " ")}
  + if $stack == "" then {} else {stackDigest: $stack, settings: .} end)}
