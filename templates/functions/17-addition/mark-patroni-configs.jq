# Reads a database's resource state, and gives each Patroni configuration an error. The Control Plane then updates it, even
# if its spec is unchanged. Prints nothing for 0.6, whose resources have no such field.
def configs: .state.resources | .[keys[] | select(endswith(".patroni_config"))][];

select(any(configs; has("error"))) | configs.error = "plan-recovery: the etcd members have changed"
