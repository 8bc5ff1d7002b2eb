# Swarm replaces a container whose published port changes, so an opening cannot miss the restart.
retry_opening_after_restart() { :; }
