# Does nothing on Swarm. A new node needs a restart to get its usual port back when it is opened to clients. Swarm
# always replaces a container whose published port changes, so that restart cannot be missed.
restart_nodes_and_retry_update() { :; }
