# Reads etcd's response, and the contents of its compressed values. Prints nothing if $root is wrong, or else an object
# with each folder of plan-recovery/. An instance that was added again has its old id, but is not in quarantine.
[input.responses[].Response[].kvs[]?] as $entries | ([inputs] | add) as $contents
| $entries | map({key: (.key | @base64d), value: (.value // "" | $contents[.] // (@base64d | (fromjson? // .)))})
| def below($prefix): map(select(.key | startswith($prefix)) | .key |= ltrimstr($prefix)) | from_entries;
  select(below("\($root)/hosts/") != {})
| {recovery: (from_entries["plan-recovery"] // ""), incident: (from_entries["plan-recovery/incident"] // ""),
  patroni: below("/patroni/"), resources: below("\($root)/resource_state/"),
  instances: [below("\($root)/instances/")[] | {id: .instance_id, host: .host_id, database: .database_id,
    scope: "\(.database_id):\(.node_name)", created_at}]}
  + ([("baselines cleared holds losses promotions quarantine removed repairs restore retired schemas verdicts" / " ")[]
    as $folder | {($folder): below("plan-recovery/\($folder)/")}] | add)
| .quarantine as $records | .quarantine = [.instances[] | ($records[.id] | values) as $record
  | select($record.created_at == .created_at) | . + $record]
