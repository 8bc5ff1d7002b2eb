# Reads the facts that are known so far, and then a database's current spec (as an update request), its description from
# the API and its removal record. Prints them as one object, from which the addition is planned.
input as $known | input as $request | input as {$id, $state} | input as $record
| def is_named($option): $id | IN($option / "," | .[]);
$known + {$id, $request, $state, $record,
  is_cancelling: is_named($cancelling), skips_verification: is_named($skipped)}
