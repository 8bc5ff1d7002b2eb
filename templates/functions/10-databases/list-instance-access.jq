# Prints each instance's address and superuser certificates, in the format of get_instance_credentials.
# Reads the result of read_etcd_database_state. An instance that is still being created is a special case,
# because the Control Plane saves these details only at the end of an update. Its address is then taken from
# its Patroni member key. Its certificates are taken from another instance, because they are valid for the
# whole database.
.patroni as $keys | .resources | to_entries[] | .key as $database | .value.state.resources
| .["common.postgres_certs"] as $certificates
| [.["database.instance"] // {} | to_entries[]
  | {id: .key} + (.value.attributes.connection_info | values) + $certificates[.key].attributes]
| .[], first(.[]) + ($keys | to_entries[] | select(.key | startswith("\($database):"))
  | {id: (.key | sub(".*/"; ""))} + (.value | objects.conn_url | strings
    | capture("//\\[?(?<PeerHost>[^]/]+?)\\]?:(?<PeerPort>[0-9]+)/")))
| "\(.id) \(.PeerHost) \(.PeerPort) \(.ca_cert) \(.superuser_cert) \(.superuser_key) "
  + "\(.PeerSSLRootCert) \(.PeerSSLCert) \(.PeerSSLKey)"
