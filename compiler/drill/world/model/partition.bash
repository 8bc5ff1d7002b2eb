# shellcheck shell=bash
# A network partition that is over before the operator arrives. The world has no network that could be cut, so these
# functions produce what such a partition leaves behind: diverged instances, and a survivor that has seen none of it.

# The primary is cut off just after it has acknowledged a commit. Its replica takes over, and commits rows of its own.
fail_over_behind_partition() {
  cp -a -- "${STATE_DIR}/keys/old" "${WORLD}/tmp/keys-before-partition"
  commit_row unsent
  fail_over
}

# The servers that were cut off still have Patroni's keys from before the failover. Call it once the others are off.
forget_failover() {
  cp -a -- "${WORLD}/tmp/keys-before-partition/." "${STATE_DIR}/keys/old"
}
