# An empty stand-in for a function that only systemd needs. There, a new node can miss the restart that moves it from
# its temporary port to its usual port. Swarm never misses that restart: it replaces a container whose port changes.
restart_nodes_and_retry_update() { :; }
