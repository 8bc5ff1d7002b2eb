# Reads the instances' query results, and prints whether any instance's patroni.yaml lacks one of the etcd $voters.
include "etcd-servers";

any(.readiness.etcd_hosts | list_voters_not_in_config($voters) != [])
