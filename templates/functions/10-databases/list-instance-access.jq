# Reads a database's resources, and prints the address and the certificates of each instance that has been started.
.["common.postgres_certs"] as $certificates
| .["database.instance"] // {}
| with_entries(select(.value.connection_info) | .value = .value.connection_info + $certificates[.key])
