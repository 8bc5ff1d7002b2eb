# There is nothing to report on Swarm, where every database can be queried from this host.
advise_verifying_on_other_hosts() { :; }
