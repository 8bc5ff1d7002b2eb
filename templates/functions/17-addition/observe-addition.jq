# Combines the inputs for planning how hosts are added back to a database into one object. Reads four values:
#   the facts about the hosts and this run       the database's current spec, as an update request
#   the API's description of the database        the list in etcd of what its removed hosts had
input as $known | input as $request | input as {$id, $state} | input as $record
| def is_named($option): $id | IN($option / "," | .[]);
$known + {$id, $request, $state, $record,
  is_cancelling: is_named($cancelling), unchecked: ($unchecked / ",")}
