# Reads the answers of instances, and prints whether the Patroni of any lacks one of the $voters.
include "etcd-servers";

any(.readiness.etcd_hosts | list_unknown_servers($voters) != [])
