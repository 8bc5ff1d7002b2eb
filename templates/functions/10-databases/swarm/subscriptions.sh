# Spock's connection strings hold names on the database's own network, which follow a host that moves.
repoint_subscriptions() { :; }
