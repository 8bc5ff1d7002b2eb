# Reads an API request, and then the Control Plane's records of hosts. Prints a sentence for each service that a host
# lacks in the requested version. The version `latest` means whichever is installed, but all hosts must have the same.
# A record from before Control Plane 1.0 lists no services, and is not checked.
input.spec.services as $services | [inputs | select(.supported_services)] as $records
| $services[] | . as {$service_id, service_type: $type, $version}
| [.host_ids[] as $id | $records[] | select(.id == $id) | {id, installed: .supported_services[$type][0]}]
| (.[] | select(.installed == null or ($version != "latest" and $version != .installed))
    | "service \($service_id) needs \($type) \($version), but \(.id) has \(.installed // "none")"),
  (map(select(.installed)) | select($version == "latest" and (unique_by(.installed) | length > 1))
    | "service \($service_id) needs one version of \($type), but \(map("\(.id) has \(.installed)") | join(" and "))")
