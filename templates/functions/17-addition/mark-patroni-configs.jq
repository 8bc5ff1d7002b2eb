# Reads the Control Plane's list of a database's resources, and sets an error on each Patroni configuration. The next
# update rewrites a resource that has an error, even if its spec is unchanged. Prints nothing for Control Plane 0.6,
# whose resources have no error field.
def configs: .state.resources | .[keys[] | select(endswith(".patroni_config"))][];

select(any(configs; has("error"))) | configs.error = "plan-recovery: the etcd members have changed"
