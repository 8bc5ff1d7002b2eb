# There is nothing to retry on Swarm. A node gets its own port back when it is opened, and Swarm always replaces a
# container whose published port changes, so the restart cannot be missed.
retry_opening_after_restart() { :; }
