# What only a recovery on Swarm has.

# The role of the script that lets a client host enter a new Swarm.
def entry_role: "client-swarm";
def describe_new_cluster: "forcing a new Swarm cluster";
# The effects that only a new machine in a Swarm has.
def join_effects($recovery_host): "joins-swarm:\($recovery_host)";
# The subject of the effects on the orchestrator itself.
def orchestrator_subject: "Swarm";
# The recovery host can query every database, from a container on the database's own network.
def list_remote_databases: empty;
