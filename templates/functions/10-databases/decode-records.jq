# Reads etcd's response to a transaction, followed by the decompressed contents of its gzipped values. Prints one object
# with Patroni's keys, the instances, and a field for each folder of plan-recovery/. Prints nothing if $root is not the
# Control Plane's key prefix.
# An instance that was removed and added again has the same id as before. So an instance counts as quarantined only if
# the creation time in its quarantine record matches the instance's own.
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
