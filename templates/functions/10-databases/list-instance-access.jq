# Reads the result of read_etcd_database_state, and prints each instance's address and superuser certificates, in the
# format of get_instance_credentials. The Control Plane has not saved those yet for an instance that a running update
# has just created. Such an instance gets the address in its Patroni member key, and the certificates of another
# instance of the same database, which are valid for it too.
.patroni as $keys | .resources | to_entries[] | .key as $database | .value.state.resources
| .["common.postgres_certs"] as $certificates
| [.["database.instance"] // {} | to_entries[]
  | {id: .key} + (.value.attributes.connection_info | values) + $certificates[.key].attributes]
| .[], first(.[]) + ($keys | to_entries[] | select(.key | startswith("\($database):"))
  | {id: (.key | sub(".*/"; ""))} + (.value | objects.conn_url | strings
    | capture("//\\[?(?<PeerHost>[^]/]+?)\\]?:(?<PeerPort>[0-9]+)/")))
| "\(.id) \(.PeerHost) \(.PeerPort) \(.ca_cert) \(.superuser_cert) \(.superuser_key) "
  + "\(.PeerSSLRootCert) \(.PeerSSLCert) \(.PeerSSLKey)"
