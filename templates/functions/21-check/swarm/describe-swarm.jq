# Reads the Swarm's settings, and prints the facts about the Swarm. Only a new Swarm needs the settings and the stack file.
{orchestrator: ({$action, dockerRoot: $root, forceNewClusterOptions: ($options / " ")}
  + if $stack == "" then {} else {stackDigest: $stack, settings: .} end)}
