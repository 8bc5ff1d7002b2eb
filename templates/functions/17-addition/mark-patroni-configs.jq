# Makes the next update of a database rewrite each patroni.yaml. Reads the Control Plane's list of the
# database's resources, and sets an error on each Patroni configuration. An update rewrites any resource
# with an error, even if the spec is unchanged. Prints nothing for Control Plane 0.6, whose resources have
# no error field.
def configs: .state.resources | .[keys[] | select(endswith(".patroni_config"))][];

select(any(configs; has("error"))) | configs.error = "plan-recovery: the etcd members have changed"
