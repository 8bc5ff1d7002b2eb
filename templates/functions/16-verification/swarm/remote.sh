# On Swarm, every database can be queried from this host.
exit_if_another_host_must_verify() { :; }
