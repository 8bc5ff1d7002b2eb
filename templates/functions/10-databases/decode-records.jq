# Decodes the etcd keys that read_etcd_database_state has fetched. Reads etcd's response, and then the decompressed
# contents of its gzipped values. Prints one object with Patroni's keys, the instances, and a field for each key prefix
# below plan-recovery/. Prints nothing if $root is not the Control Plane's key prefix.
# An instance that was removed and added again has the same id as before, but must not inherit the old quarantine. So it
# counts as quarantined only if its creation time matches the one that was saved with the quarantine.
[input.responses[].Response[].kvs[]?] as $entries | ([inputs] | add) as $contents
| $entries | map({key: (.key | @base64d), value: (.value // "" | $contents[.] // (@base64d | (fromjson? // .)))})
| def below($prefix): map(select(.key | startswith($prefix)) | .key |= ltrimstr($prefix)) | from_entries;
  select(below("\($root)/hosts/") != {})
| {recovery: (from_entries["plan-recovery"] // ""), incident: (from_entries["plan-recovery/incident"] // ""),
  patroni: below("/patroni/"), resources: below("\($root)/resource_state/"),
  instances: [below("\($root)/instances/")[] | {id: .instance_id, host: .host_id, database: .database_id,
    scope: "\(.database_id):\(.node_name)", created_at}]}
  + ([("accepted baselines cleared holds losses promotions quarantine removed repairs restore retired schemas",
      "set-up timelines verdicts" | . / " ")[]
    as $folder | {($folder): below("plan-recovery/\($folder)/")}] | add)
| .quarantine as $records | .quarantine = [.instances[] | ($records[.id] | values) as $record
  | select($record.created_at == .created_at) | . + $record]
