# systemd needs no recovery of its own, so it adds no script, step or effect.

def entry_role: empty;
def describe_new_cluster: empty;
def join_effects($recovery_host): empty;
def orchestrator_subject: empty;

# The databases that the recovery host cannot query, because Postgres admits its superuser only from their own hosts.
def list_remote_databases: .databases.beyond_recovery_host[];
