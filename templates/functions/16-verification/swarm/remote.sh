# There is nothing to report on Swarm, where every database can be queried from this host.
report_remote_verifications() { :; }
