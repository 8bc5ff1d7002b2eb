# Groups the space-separated $hosts by zone, for group_hosts_by_zone. Reads the zones from plan.json, if that
# exists. The groups are ordered by the position of their first host in $hosts.
([inputs.cluster.hosts[] | {(.id): .zone}] | add) as $zone_of
| $hosts / " " | to_entries | group_by($zone_of[.value] // .value) | sort_by(.[0].key)[] | map(.value)
| [if length > 1 then $zone_of[first] else first end] + . | join(" ")
