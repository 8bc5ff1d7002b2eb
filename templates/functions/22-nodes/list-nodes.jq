# Reads the result of read_etcd_database_state, and prints an array with an object for each database node:
#   node               DATABASE:NODE
#   state              writable, read-only or down
#   primary, replicas  the hosts on which those run
#   waits_for          what the node needs before it accepts writes, in words, or null
#   awaited_hosts      the hosts that the node needs for that
#   is_dropped         whether the node has no instance, but is to get one again
# $silent lists the hosts that are off.
include "natural-order";

def hosts: map(.host) | unique_names;
def outage($state; condition; waits_for): select(condition) | {$state, waits_for: waits_for};

. as $records | .patroni as $keys
| [.incident / " " | .[] | (. / "=") | select(length == 2)[0]] as $given_up
  # The machine that answers for a host that was given up is its replacement, and the key is that of the old one.
| def is_on_lost_host: . as {$host, $database}
    | IN($host; ($silent | scan("[^, \n]+")), $given_up[], $records.removed[$database].lost_hosts[]?);
  def add_member: $keys["\(.scope)/members/\(.id)"] as $member
    | . + {is_running: ($member.state == "running" and (is_on_lost_host | not)),
      is_primary: ($member.role | IN("primary", "master"))};

  # Describes a node from its instances. The first outage that applies is reported.
  def describe_node: .[0] as {$scope, $database} | map(select(.is_running)) as $running
    | ($running | map(select(.is_primary)) | sort_by(.id != $keys["\($scope)/leader"])[0]) as $primary
    | (map(select(.is_running | not)) | hosts) as $absent
    | ($absent - $given_up - ($records.removed[$database].lost_hosts // [])) as $awaited
    | (if $running == [] then "down" else "read-only" end) as $without_primary
    | {node: $scope, primary: $primary.host, replicas: ($running - [$primary] | hosts), awaited_hosts: []} + first(
      outage("down"; $records.restore[$database].attempt; "its restore to be finished"),
      outage("down"; IN(($scope / ":")[1]; $records.removed[$database].closed[]?); "its copy to be verified"),
      outage("read-only"; $primary and $records.promotions[$scope].read_only[0]; "its promotion to be finished"),
      outage("read-only"; $running == [$primary] and ($keys["\($scope)/config"] | .synchronous_mode and .synchronous_mode_strict);
        "a synchronous standby") + {awaited_hosts: $awaited},
      outage("writable"; $primary; null),
      outage($without_primary; $awaited != []; "its instance on \($awaited | join(", "))") + {awaited_hosts: $awaited},
      outage("down"; $running == []; "the removal of \($absent | join(", "))"),
      outage("read-only"; $records.holds[$scope]; "a promotion by recover.sh"),
      outage("read-only"; true; "Patroni to elect a primary"));

  # Lists the nodes that a removal has dropped, or whose database was deleted to be restored.
  def list_dropped_nodes:
    (.restore | to_entries[] | {node: "\(.key):\(.value.request.spec.nodes[].name)", waits_for: "its database to be restored"}),
    ((.instances | map(.database) | unique[]) as $database | .removed[$database].hosts // {} | to_entries[]
      | .key as $host | select(IN($host; $records.retired | keys[], ($planned_retirements / ",")[]) | not)
      | .value.nodes[]? | select(IN(.host_ids[]; $host))
      | {node: "\($database):\(.name)", waits_for: "a new copy on \($host)"});

  [(.instances | map(add_member) | group_by(.scope)[] | describe_node + {is_dropped: false}),
    (list_dropped_nodes + {state: "down", primary: null, replicas: [], awaited_hosts: [], is_dropped: true})]
| group_by(.node | natural_key) | map(first)
