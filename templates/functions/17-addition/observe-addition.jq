# Builds one object with all that is needed to plan adding hosts back to a database. Reads four JSON values:
# the facts about the hosts and the options, the current spec as an update request, the API's description of
# the database, and the record in etcd of what the removed hosts had.
input as $known | input as $request | input as {$id, $state} | input as $record
| def is_named($option): $id | IN($option / "," | .[]);
$known + {$id, $request, $state, $record,
  is_cancelling: is_named($cancelling), unchecked: ($unchecked / ",")}
