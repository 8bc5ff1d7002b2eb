# Reads the address of a primary, and prints the section of pg_service.conf for its $node. $name is the Postgres database.
"[survivors.\($node)]",
"host=\(.PeerHost)", "port=\(.PeerPort)", "dbname=\($name)", "user=pgedge",
"sslmode=verify-ca", "sslrootcert=\($node).ca_cert",
"sslcert=\($node).superuser_cert", "sslkey=\($node).superuser_key"
