# There is nothing to do on Swarm: Spock's connection strings use DNS names on the database's own network, and those
# names stay valid when a host moves to a new address.
update_subscription_addresses() { :; }
