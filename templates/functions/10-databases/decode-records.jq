# Turns the raw etcd keys that read_etcd_database_state has fetched into one JSON object. The object has Patroni's keys,
# the instances, and a field for each folder of keys below plan-recovery/.
# The first input is etcd's response. Each further input maps a gzipped value in that response to its contents.
# Prints nothing if $root is not the Control Plane's key prefix.
[input.responses[].Response[].kvs[]?] as $entries | ([inputs] | add) as $contents
| $entries | map({key: (.key | @base64d), value: (.value // "" | $contents[.] // (@base64d | (fromjson? // .)))})
| def below($prefix): map(select(.key | startswith($prefix)) | .key |= ltrimstr($prefix)) | from_entries;
  select(below("\($root)/hosts/") != {})
| {recovery: (from_entries["plan-recovery"] // ""), incident: (from_entries["plan-recovery/incident"] // ""),
  patroni: below("/patroni/"), resources: below("\($root)/resource_state/"),
  instances: [below("\($root)/instances/")[] | {id: .instance_id, host: .host_id, database: .database_id,
    scope: "\(.database_id):\(.node_name)", created_at}]}
  + ([("accepted baselines cleared holds losses promotions quarantine removed repairs reports restore retired",
      "schemas set-up stale-clients timelines verdicts warnings" | . / " ")[]
    as $folder | {($folder): below("plan-recovery/\($folder)/")}] | add)
# Keep a quarantine only if the `created_at` saved with it matches the instance's. An instance that was
# removed and added again has the same id, but must not inherit the old quarantine.
| .quarantine as $records | .quarantine = [.instances[] | ($records[.id] | values) as $record
  | select($record.created_at == .created_at) | . + $record]
