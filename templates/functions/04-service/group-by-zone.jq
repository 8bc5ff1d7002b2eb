# Reads plan.json, if there is one, and groups the space-separated $hosts by zone: see group_hosts_by_zone. The groups
# are in the order of their first hosts.
([inputs.cluster.hosts[] | {(.id): .zone}] | add) as $zone_of
| $hosts / " " | to_entries | group_by($zone_of[.value] // .value) | sort_by(.[0].key)[] | map(.value)
| [if length > 1 then $zone_of[first] else first end] + . | join(" ")
