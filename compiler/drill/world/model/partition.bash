# shellcheck shell=bash
# Simulates a network partition that is over before the operator arrives. The simulation has no network to cut, so these
# functions produce what a partition leaves behind: diverged instances, and a surviving server that knows nothing of the
# failover.

# The primary is cut off just after it has acknowledged a commit. Its replica takes over, and commits rows of its own.
fail_over_behind_partition() {
  cp -a -- "${STATE_DIR}/keys/old" "${WORLD}/tmp/keys-before-partition"
  commit_row unsent
  fail_over
}

# Resets Patroni's keys on the servers that were cut off to their values before the failover. Call this function after
# the other servers have been powered off.
forget_failover() {
  cp -a -- "${WORLD}/tmp/keys-before-partition/." "${STATE_DIR}/keys/old"
}
