# Reads the result of read_etcd_database_state, and prints the connection details of each instance: see
# get_instance_credentials. An instance that a running update has just created is not in the Control Plane's records
# yet. Its address comes from its Patroni member key, and the superuser certificate of any other instance of the
# database is valid for it.
.patroni as $keys | .resources | to_entries[] | .key as $database | .value.state.resources
| .["common.postgres_certs"] as $certificates
| [.["database.instance"] // {} | to_entries[]
  | {id: .key} + (.value.attributes.connection_info | values) + $certificates[.key].attributes]
| .[], first(.[]) + ($keys | to_entries[] | select(.key | startswith("\($database):"))
  | {id: (.key | sub(".*/"; ""))} + (.value | objects.conn_url | strings
    | capture("//\\[?(?<PeerHost>[^]/]+?)\\]?:(?<PeerPort>[0-9]+)/")))
| "\(.id) \(.PeerHost) \(.PeerPort) \(.ca_cert) \(.superuser_cert) \(.superuser_key) "
  + "\(.PeerSSLRootCert) \(.PeerSSLCert) \(.PeerSSLKey)"
